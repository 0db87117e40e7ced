# An image that is built, and built again only when asked.
look='echo $GREETING; id -u; stat -c %u /srv/page.txt; cat /srv/page.txt'
compose up -d --wait
inside app "$look"
echo second >app/page.txt
compose up -d --wait
inside app "$look"
compose up -d --wait --build
inside app "$look"
