# Shared by .ci/run and .ci/full.

# Reuse compiled packages, but never cached test results. The gate runs all of go vet's checks,
# so go test need not analyse every dependency again.
ci_goflags='-count=1 -vet=off'

# apt_install installs the Debian packages that are missing. It keeps them from starting
# their services, because the tests start their own.
apt_install() (
	missing=()
	for package; do
		[ "$(dpkg-query -Wf '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
	done
	[ ${#missing[@]} -gt 0 ] || exit 0
	if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
		echo "ci: missing packages: ${missing[*]}; install them, or run as root on Debian" >&2
		exit 1
	fi
	policy=/usr/sbin/policy-rc.d
	if [ ! -e $policy ]; then
		trap 'rm -f $policy' EXIT
		printf '#!/bin/sh\nexit 101\n' >$policy
		chmod +x $policy
	fi
	apt-get update -q &&
		DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends "${missing[@]}"
)

# conda_install PACKAGE PROGRAM [NAME] puts a program that Debian lacks on PATH, as NAME if given.
# It installs the package from conda-forge, next to the tools that tools/build caches.
conda_install() {
	local name=${3:-$2}
	command -v "$name" >/dev/null && return
	local prefix=${XDG_CACHE_HOME:-$HOME/.cache}/egressfleet/tools/$1
	if [ ! -x "$prefix/bin/$2" ]; then
		if ! command -v micromamba >/dev/null; then
			echo "ci: $name is missing; put it on PATH, or install micromamba so that it can be installed" >&2
			return 1
		fi
		micromamba create -y -p "$prefix" -c conda-forge "$1" || return
	fi
	# Only the program goes on PATH: the environment's Python would hide Debian's from other suites.
	mkdir -p "$prefix/path" && ln -sf "../bin/$2" "$prefix/path/$name" && PATH=$PATH:$prefix/path
}

# conda_program NAME installs a program if it is one of those that come from conda-forge.
conda_program() {
	case $1 in
	coredns | docker-compose | geckodriver | ntfy) conda_install "$1" "$1" ;;
	moto_server) conda_install moto "$1" ;;
	node | npm) conda_install nodejs "$1" ;; # Debian's is older than Node.js 26
	conda-scrapy-python) conda_install scrapy python "$1" ;;
	conda-kubectl) conda_install kubernetes-client kubectl "$1" ;;
	conda-temporal) conda_install temporalio-cli temporal "$1" ;;
	esac
}

# duration formats a number of seconds.
duration() { printf '%dm%02ds' $(($1 / 60)) $(($1 % 60)); }
