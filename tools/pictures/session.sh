#!/usr/bin/env bash
# Types and runs the commands of a terminal session, for pictures.sh to record. The argument is tour or cli.
set -euo pipefail

# run COMMAND shows a command as if it were typed, runs it, and leaves time to read the output.
run() {
	printf '\e[1;34m$\e[0m '
	local typed
	for ((typed = 0; typed < ${#1}; typed += 3)); do
		printf '%s' "${1:typed:3}"
		sleep 0.07
	done
	echo
	eval "$1"
	sleep 2.5
}

tour() {
	export PROXY="http://pool-shop:$TOKEN@127.0.0.1:8888"
	run 'egressfleet get pools'
	run 'curl -sI -x "$PROXY" "http://shop.example/pages/[1-3]" | grep Proxy-Status'
	run 'egressfleet rotate news --wait  # replaces every proxy of a Pool while the crawl goes on'
	run 'egressfleet top'
	run 'egressfleet status'
}

cli() {
	sed 's/replicas: 3/replicas: 5/' pool.yaml >larger.yaml
	run 'egressfleet get --pool news'
	run 'egressfleet explain pool news'
	run 'egressfleet apply -f larger.yaml --dry-run'
}

"$1"
touch "$1.done" # termtosvg does not pass on the exit status
