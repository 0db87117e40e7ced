# Names, networks and ports.
compose up -d --wait
reach='for name; do echo "$name: $(timeout 3 wget -q -O - http://$name:8080/ 2>/dev/null || echo unreachable)"; done'
inside front_end "$reach" api API my_api api.example.test front_end names-front_end-1 db workers
inside db "$reach" api inner_api workers front_end
inside helper "$reach" 127.0.0.1 api
inside api 'ping -c 1 -W 2 db >/dev/null && echo "db answers ping"'

db=$(compose exec -T db hostname -i)
inside front_end 'timeout 3 wget -q -O - "http://$(cat)":8080/ 2>/dev/null || echo "db is unreachable by its address"' <<<"$db"

get() { curl -s -m 3 "$1" || echo "no answer"; }
show get 10.77.0.1:2283
show get 127.0.0.1:2283
show get 127.0.0.1:2285
show get 10.77.0.1:2285
udp() { exec 3<>"/dev/udp/$1/$2"; echo ping >&3; timeout 3 head -n 1 <&3; }
show udp 10.77.0.1 2284
inside outside 'ip -4 -o address show eth0 | grep -c " 10\.77\.0\."'
published() { compose port --protocol udp "$@" | sed 's/.*://'; } # the address is each engine's own
show published front_end 8081
