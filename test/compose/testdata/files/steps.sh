# Files and their owners, and what outlasts an update, `down` and `down -v`.
chmod -R u=rwX,go=rX .
chown -R 1234:1234 data/sub conf/site.conf
chmod 600 data/top.txt token.txt
ln -s top.txt data/link
list='for top; do find $top | sort | xargs stat -c "%N %F %u:%g %a"; done'

compose up -d --wait
inside writer "$list" /seed /data /seed-too /etc/app.conf /etc/conf.d /run/secrets/token /run/secrets/renamed
inside writer 'cat /etc/app.conf /etc/conf.d/* /run/secrets/token /etc/motd /inline
  df -k /cache | awk "NR > 1 {print \$2}"; echo x >>/etc/app.conf
  echo new >/seed/new; echo new >/data/sub/new'
inside reader 'cat /shared/new /sub/new; touch /shared/more; touch /sub/more && echo written'
inside keeper "$list; echo kept >/seed/kept" /seed

RELEASE=2 compose up -d --wait
inside keeper 'echo $RELEASE; cat /seed/kept'

compose down
echo 'colour = red' >app.conf
echo 'listen 81' >conf/site.conf
compose up -d --wait writer
inside writer 'cat /seed/new /data/sub/new /etc/app.conf /etc/conf.d/site.conf'

compose down -v
compose up -d --wait writer
inside writer 'ls /seed /data/sub'
