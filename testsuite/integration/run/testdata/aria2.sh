# Fetches URLs with aria2, and prints the bodies.
aria2c --ca-certificate="$SSL_CERT_FILE" --quiet --force-sequential --dir aria2 "$@"
cat aria2/*
