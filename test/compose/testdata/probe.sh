#!/bin/sh
# The entrypoint of the image localhost/probe.
#   probe wait [WORD...]       prints how it was started, and waits
#   probe serve NAME [PORT]    serves NAME by HTTP on the port, 8080 by default, and by UDP on the next one
trap 'exit 0' TERM USR1
if [ "$1" = serve ]; then
  port=${3:-8080}
  mkdir -p /tmp/www && echo "$2" >/tmp/www/index.html
  httpd -p "$port" -h /tmp/www
  /usr/bin/perl -e '($port, $name) = @ARGV; socket S, 2, 2, 0; bind S, pack "S n x12", 2, $port or die; # AF_INET, SOCK_DGRAM
    send S, "$name\n", 0, $from while $from = recv S, $_, 100, 0' $((port + 1)) "$2" &
else
  printf 'argument: %s\n' "$@"
  echo "directory: $(pwd)"
  echo "user: $(id -u):$(id -g), groups: $(id -G | tr ' ' '\n' | sort -nu | xargs)"
  # The host name is random under Docker. Podman adds `container`, and TERM, where Docker does not.
  tr '\0' '\n' </proc/$$/environ | grep -vE '^(HOSTNAME|container|TERM)=' | sort
fi
sleep 3600 &
wait
