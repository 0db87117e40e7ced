# Command, environment, user, directory and limits.
compose up -d --wait
show compose ps --services
for service in plain dressed locked capable included; do
  show compose logs --no-log-prefix $service
done
inside dressed 'hostname; [ "$(cat /proc/1/comm)" = probe ] || echo "an init is process 1"
  df -k /dev/shm /scratch | awk "NR > 1 {print \$6, \$2}"; stat -c "%n %a" /scratch
  awk "/open files/ {print \$4, \$5}" /proc/1/limits # not its own: runc before 1.1.13 sets that in a race at exec
  grep processes /proc/self/limits | tr -s " "
  cat /proc/sys/net/core/somaxconn /proc/sys/net/ipv4/ip_forward
  awk "/printer|nas/ {print \$1, \$2}" /etc/hosts | sort'
inside plain 'cat /proc/1/comm; ls /var/run/secrets/kubernetes.io'
inside locked 'grep -E "CapBnd|NoNewPrivs" /proc/1/status; touch /file'
inside capable 'grep CapEff /proc/1/status; head -c 3 /dev/renamed | od -An -tx1'
show compose exec -T -u root -w /etc -e ADDED=1 dressed sh -c 'id -u; pwd; echo $ADDED $NUMBER; exit 7'
show compose run --rm -T -e ADDED=2 --entrypoint sh tool -c 'echo $ADDED $FROM_IMAGE; exit 3'
