# Crawls with one curl for each chain: curl.sh CHAIN...
# crawler.Client describes the arguments and the output. curl ends at its first error, which
# is normally the closed pipe, a few pages after the last.

curl --version | sed -n '1s/^curl \([^ ]*\).*/version \1/p'
for chain; do
	curl --silent --no-buffer --fail-early --write-out ' %{url} %{errormsg}\n' "$chain/[0-999999]" |
		while read -r body url error; do
			case $body$error in
			more) ;;
			last) echo done && break ;;
			*) echo "lost $body $url $error" ;;
			esac
		done &
done
wait
