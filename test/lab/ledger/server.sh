# Answers a request once it has read a file of the data volume, and written another with fsync.
[ -s /data/ballast ] || seq 9999 >/data/ballast
mkdir -p /www/cgi-bin
cat >/www/cgi-bin/index.cgi <<'END'
#!/bin/sh
md5sum /data/ballast >/data/request && sync /data/request && printf 'Content-Type: text/plain\r\n\r\nwritten'
END
chmod +x /www/cgi-bin/index.cgi
httpd -p 8080 -h /www

