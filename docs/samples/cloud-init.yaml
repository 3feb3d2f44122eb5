#cloud-config
# Installs Squid on port 3128 of Debian or Ubuntu. It requires a login, adds no headers to requests,
# and does not connect to loopback, private or reserved addresses, such as a metadata service.
# Keep this file ASCII, which DigitalOcean requires.
write_files:
  # user:password, as in the secret that spec.authRef names. Without it, Squid does not start.
  - path: /etc/squid/login
    permissions: "0600"
    content: |
      REPLACE_WITH_LOGIN
  # The package would otherwise start Squid before the password is set.
  - path: /etc/systemd/system/squid.service.d/login.conf
    content: |
      [Unit]
      ConditionPathExists=/etc/squid/passwords
  # The package's unit stays down after the kernel has killed Squid for lack of memory.
  - path: /etc/systemd/system/squid.service.d/restart.conf
    content: |
      [Service]
      Restart=on-failure
      RestartSec=3
  # An automatic update of Squid or its libraries would restart it without a drain, on every proxy
  # at about the same time. To get updates, replace the proxies: set the Pool's rotation.maxAge.
  - path: /etc/apt/apt.conf.d/99-no-automatic-updates
    content: |
      APT::Periodic::Enable "0";
  - path: /etc/squid/squid.conf
    content: |
      http_port 3128

      auth_param basic program /usr/lib/squid/basic_ncsa_auth /etc/squid/passwords
      auth_param basic realm proxy
      auth_param basic casesensitive on
      acl logged_in proxy_auth REQUIRED
      # For tunnels and plain HTTP alike. The other ports below 1025 belong to services such as mail.
      acl web_ports port 80 443 1025-65535
      # A dst rule tests every address that the name resolves to. Some clouds treat traffic to
      # reserved addresses as abuse, so those are denied as well as the private ones.
      acl internal dst 0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16
      acl internal dst 172.16.0.0/12 192.0.0.0/24 192.0.2.0/24 192.88.99.0/24 192.168.0.0/16
      acl internal dst 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24 224.0.0.0/4 240.0.0.0/4
      # Squid stores IPv4 addresses in ::ffff:0:0/96, so a range that covers it would deny all of IPv4.
      acl internal6 dst ::/96 ::ffff:0:0:0/96 64:ff9b:1::/48 2001::/23 2001:db8::/32 2002::/16 3fff::/20
      # The rest of IPv6 outside 2000::/3, which includes fc00::/7, fe80::/10 and multicast.
      acl internal6 dst 100::/8 200::/7 400::/6 800::/5 1000::/4 4000::/2 8000::/1
      acl has_ipv4 dst 1.0.0.0-223.255.255.255
      acl has_ipv6 dst 2000::/3 64:ff9b::/96

      # The first match applies.
      http_access deny !logged_in
      http_access deny manager
      http_access deny !web_ports
      http_access deny internal
      http_access deny internal6 !has_ipv4
      http_access allow all

      # A site with a stray private AAAA record is served over IPv4. Only a name without such a record
      # gets a usable IPv6 source. No machine has 100::1, so a connection from it fails at once.
      # Keep these two lines with the last deny rule, which relies on them.
      tcp_outgoing_address :: has_ipv6 !internal6
      tcp_outgoing_address 100::1

      # Hide the proxy from sites. Squid would add its own max-age and keep-alive, and ping them.
      via off
      forwarded_for delete
      acl sent_cache_control req_header Cache-Control .
      acl sent_connection req_header Connection .
      request_header_access Cache-Control deny all
      request_header_add Cache-Control "%'{Cache-Control}>h" sent_cache_control
      request_header_access Connection deny !sent_connection
      pinger_enable off

      # Error pages would otherwise quote the request's headers.
      email_err_data off
      visible_hostname proxy
      httpd_suppress_version_string on
      cache deny all
      cache_mem 0 MB
      access_log none
      max_filedescriptors 16384
      shutdown_lifetime 3 seconds
runcmd:
  - |
    set -eu
    login=$(cat /etc/squid/login)
    rm /etc/squid/login
    case $login in
      ?*:?*) ;;
      *) echo "Squid was not started: set the content of /etc/squid/login to user:password" >&2; exit 1 ;;
    esac

    # A tunnel takes about 110 KiB, so a machine of 512 MB cannot hold all that Squid admits.
    # Squid also starts if the disk has no room for the swap file.
    if [ -z "$(swapon --show)" ] && [ ! -e /swapfile ]; then
      if fallocate -l 1G /swapfile && chmod 600 /swapfile && mkswap /swapfile && swapon /swapfile; then
        echo '/swapfile none swap defaults 0 0' >>/etc/fstab
      else
        rm -f /swapfile
      fi
    fi

    # cloud-init's own "packages" tries only once, and a mirror may be down or apt may be locked.
    # --force-confold keeps the squid.conf above.
    export DEBIAN_FRONTEND=noninteractive
    install_squid() {
      dpkg --force-confold --configure --pending
      apt-get update
      apt-get install -y -o Dpkg::Options::=--force-confold squid openssl
    }
    until install_squid; do
      echo "Squid could not be installed; trying again in 10 seconds" >&2
      sleep 10
    done

    hash=$(printf '%s\n' "${login#*:}" | openssl passwd -6 -stdin)
    install -m 640 -g proxy /dev/null /etc/squid/passwords
    printf '%s:%s\n' "${login%%:*}" "$hash" >/etc/squid/passwords
    systemctl enable squid
    systemctl restart squid
