# shellcheck shell=bash
# The slow suites. `.ci/full NAME` installs what a suite needs and runs it. `make test-NAME` only runs it.
#
#   suite NAME DESCRIPTION [KEY=VALUE...]
#
#   KEY       VALUE                                                 DEFAULT
#   packages  Go packages                                           ./testsuite/integration/NAME
#   tags      build tags                                            tools
#   flags     further flags of go test
#   timeout   of each package; `make TIMEOUT=...` overrides it      15m
#   build     make targets that come first                          tool-temporal build
#   make      arguments of make, in place of all the above; see testsuite/suites.mk
#   needs     the programs that must be installed, and "root"
#   apt       Debian's packages. conda_program in lib.sh knows the programs that come from conda-forge

integration=./testsuite/integration

# Docker from other sources conflicts with Debian's packages.
docker=
PATH=$PATH:/usr/sbin command -v dockerd >/dev/null || docker=docker.io

group crawl
suite run 'crawl with real clients under "run", through outages, and end it in every way on a fake cloud' \
	flags='-v -parallel 5' timeout=55m \
	needs='root nginx squid curl wget java chromium script setpriv scrapy conda-scrapy-python node npm
		chromedriver chromium-headless-shell firefox-esr geckodriver php ruby perl aria2c jq ip nft unshare' \
	apt="nginx-light squid curl wget default-jdk-headless chromium bsdutils util-linux python3-scrapy
		python3-requests python3-httpx python3-aiohttp python3-pycurl python3-selenium chromium-driver iproute2 nftables
		chromium-headless-shell firefox-esr
		aria2 jq php-cli php-curl php-guzzlehttp-guzzle ruby-mechanize liblwp-protocol-https-perl libhttpclient-java"
suite browser 'test the web page, the snippets and the completions with real browsers, clients, proxies and shells' \
	make=test-tools \
	needs='root squid tinyproxy xorriso ip unshare curl prometheus chromium scrapy node npm bash zsh fish' \
	apt="squid tinyproxy xorriso iproute2 util-linux curl prometheus chromium fonts-dejavu-core python3-scrapy
		python3-requests python3-socks python3-httpx python3-aiohttp openssl bash-completion zsh fish"
suite sites 'crawl sites that limit and ban, with Scrapy and its middleware, and run the tutorial' \
	packages="$integration/scrapy $integration/sites $integration/tutorial" flags='-v -parallel 4 -p 1' \
	needs='git curl scrapy conda-scrapy-python' \
	apt='git curl python3-scrapy python3-pip python3-setuptools python3-wheel python3-venv'
suite limits 'check deny, robots.txt, budgets and peers with nginx, Squid, HAProxy, curl and Scrapy' \
	flags='-v -parallel 3' \
	needs='nginx squid haproxy curl scrapy conda-scrapy-python' \
	apt='nginx-light squid haproxy curl python3-scrapy'
suite scoreboard 'simulate crawls of every kind of site through one gateway and through three' \
	packages=./internal/gateway flags='-v -run ^TestScoreboard_' timeout=60m build=
suite intercept 'crawl with eight real clients through a gateway that intercepts TLS' \
	flags=-v \
	needs='curl chromium certutil scrapy node npm' \
	apt="curl chromium libnss3-tools python3-scrapy python3-requests python3-httpx python3-aiohttp"
suite signing 'crawl a site that verifies signed requests, with curl, Scrapy and Chromium' \
	flags='-v -parallel 3' \
	needs='nginx curl chromium certutil scrapy conda-scrapy-python node npm' \
	apt="nginx-light curl chromium libnss3-tools python3-scrapy"
suite restarts 'crawl with real clients through edits, restarts and kills under "up"' \
	flags='-v -parallel 4' \
	needs='chromium scrapy node npm' \
	apt="chromium python3-scrapy python3-requests python3-httpx python3-aiohttp"

group faults
suite system 'run all of make test-system, with the longest tests, which the gate leaves out' \
	make='test-system SHORT=' \
	needs=curl \
	apt=curl
suite race 'run the race detector on all packages but those of the system tests' make=test-race-all apt='gcc libc6-dev'
suite chaos 'kill workers and Temporal while proxies change' make=chaos
suite chaos-fleet 'test drift, health and orphan collection under faults' make=chaos-fleet
suite chaos-gcp 'test the gcp provider against a failing fake' make=chaos-gcp
suite chaos-pool 'kill workers and Temporal while Pools roll out, rotate, scale and lose a provider' make=chaos-pool
suite chaos-gateway 'send requests through the gateway while proxies, sites and Temporal fail' make=chaos-gateway
suite chaos-folder 'inject every pair of eight faults into a fleet folder under "up"' \
	packages="$integration/twofaults" flags='-v -parallel 6' timeout=90m
suite outages 'run Pools through the loss of a provider and of the worker' flags=-v timeout=45m
suite status 'require that "status" names each of ten faults, and a step that fixes it' \
	flags='-v -parallel 5' timeout=30m
suite unattended "make an owner's slips on a fake cloud, and require that real ntfy tells of them" \
	flags='-v -parallel 8' timeout=30m \
	needs='root ntfy'
# The longest night takes the whole default of --start-timeout.
suite nights 'take "run" and "doctor" through seeded nights on four slow and unreliable fake clouds' \
	flags='-v -parallel 64' timeout=60m \
	needs=curl \
	apt=curl

group providers
suite contract 'run the conformance suite on every provider and mutant' make=contract
suite clouds 'run Pools on the fakes of gcp, aws, hetzner and digitalocean' flags='-v -parallel 4'
suite moto 'test the aws provider against moto' packages=./providers/aws flags='-run ^TestMoto' build= needs=moto_server
suite kvm 'test the kvm provider on real libvirt' \
	make=test-integration-kvm \
	apt='libvirt-daemon-system libvirt-daemon-driver-qemu libvirt-clients qemu-system-x86 qemu-utils dnsmasq-base
		iptables iproute2 dmidecode openssh-server openssh-client netcat-openbsd procps util-linux debootstrap e2fsprogs
		fdisk syslinux syslinux-common mtools ipxe xorriso curl'
suite kubernetes 'test the kubernetes provider on real clusters' \
	make=test-integration-kubernetes \
	needs='root etcd containerd ctr runc debootstrap ip unshare nsenter /usr/lib/cni/bridge conda-kubectl' \
	apt='etcd-server containerd runc containernetworking-plugins debootstrap iproute2 iptables util-linux'
suite netns 'test open-proxy detection, lost connections and your own servers as exits, in network namespaces' \
	make=test-netns \
	needs='root ip squid tinyproxy sshd ssh nft curl openssl unshare' \
	apt='iproute2 squid tinyproxy openssh-server openssh-client nftables curl openssl util-linux'

group ship
# With empty caches, this suite takes about 45 minutes, because it compiles every release.
suite upgrade 'upgrade running fleets from every release, and to a newer Temporal' timeout=75m needs=conda-temporal
suite install 'run a fleet after make install, from an archive and after go install' needs='git tar gzip' apt=git
suite package 'install, upgrade and remove the .deb and the .rpm under a real systemd' \
	timeout=30m build='tool-temporal tool-nfpm' \
	needs='root debootstrap systemd-nspawn unshare nsenter findmnt dpkg rpm git' \
	apt='debootstrap systemd-container util-linux rpm git'
suite chart 'install the Helm chart on a real API server' \
	tags=integration timeout=30m build='tool-helm tool-kubernetes' \
	needs=etcd \
	apt='etcd-server openssl'
suite image 'run the container image under the Helm chart and under Docker Compose' \
	make=test-image \
	needs='root etcd containerd ctr runc debootstrap ip iptables unshare nsenter /usr/lib/cni/bridge coredns docker
		dockerd docker-compose skopeo curl busybox' \
	apt="etcd-server containerd runc containernetworking-plugins debootstrap iproute2 iptables util-linux skopeo
		curl busybox-static $docker"
suite compose "run the Compose file's Temporal and worker on PostgreSQL" \
	packages="$integration/cluster" tags=integration timeout=30m flags='-v -run ^TestCompose_' \
	build='tool-temporal tool-temporal-server build' \
	needs='root pg_isready busybox nginx ip unshare curl' \
	apt='postgresql busybox-static nginx iproute2 util-linux curl'
suite macos 'vet the code for macOS, and run its tests here with one loopback address' \
	make='vet-macos test-portable' \
	needs='git ip unshare ps lsof' \
	apt='git iproute2 util-linux procps lsof'
suite modules 'check that every go.mod is tidy' make=tidy

group operate
suite operator "terminate, cancel, reset, delete and pause each workflow and schedule with Temporal's CLI; try tctl and jobs" \
	flags='-v -parallel 7' timeout=45m build='tool-temporal tool-tctl build' \
	needs=conda-temporal
suite runbooks 'run the install, upgrade and rotation runbooks' needs='curl openssl' apt='curl openssl'
suite alerts 'check the alerts and dashboard in Prometheus' needs='prometheus promtool curl' apt='prometheus curl'
suite traces 'check traces in Jaeger' build='tool-temporal tool-jaeger'

group scale
suite soak 'look for leaks in "up" under traffic, reloads and faults for SOAK=20m; a shorter run gives no verdict' \
	flags="-v -soak ${SOAK:-20m}" timeout=0
suite memory 'run 600 proxies on a worker with 128 MiB, on an idle machine' make='e2e-memory PROXIES=600'
suite cluster 'test failover and recovery on a Temporal cluster' make=e2e-cluster apt='postgresql iproute2 curl'
suite droplets "create, rotate and delete a Pool of 100 within DigitalOcean's rate limits, on its fake" \
	flags=-v timeout=60m
suite adoption "adopt 300 proxies after the loss of Temporal's database" \
	packages="$integration/realserver" tags= flags='-run ^TestAdopt_RecoversFromLostDatabase$ -adopt 300' \
	build=tool-temporal
suite bench 'run each benchmark once at a small size, without its limits on speed' \
	make=bench-short \
	needs='haproxy nginx scrapy squid strace' \
	apt='haproxy nginx-light python3-scrapy squid strace'
