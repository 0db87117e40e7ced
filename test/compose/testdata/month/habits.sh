# A month of habits in a copy of site/. Each "##" begins a step, which runs in a new shell after the lines above the
# first, and prints the words after its "#>". folders_test.go has quietly, and c, which is $COMPOSE.

x() { $COMPOSE exec -T "$@"; }
get() { curl -fsS -m 60 "$@"; }
sql() { x -u root db mariadb -N -e "$1"; }
blog() { get "localhost:8080/?rest_route=$1" "${@:2}"; }
as_author() {
  get -c ../cookies -d 'log=ann&pwd=secret' localhost:8080/wp-login.php
  blog "$@" -b ../cookies -H "X-WP-Nonce: $(get -b ../cookies 'localhost:8080/wp-admin/admin-ajax.php?action=rest-nonce')"
}
retained() { mosquitto_sub -h 127.0.0.1 -t day -C 1 -W 20 "$@"; }
forge=http://ann:secret-word@localhost:3000

# soon repeats a command until it succeeds, for two minutes at most. It is for what applications do in their own time.
soon() {
  local end=$((SECONDS + 120))
  until "$@" &>/dev/null; do ((SECONDS < end)) || { "$@"; return; }; sleep 1; done
}

ready() {
  soon sql 'select 1'
  soon get localhost:8080/wp-includes/version.php
  soon get $forge/api/healthz
  soon bash -c ': </dev/tcp/127.0.0.1/1883'
  for s in syncthing laptop; do soon x $s syncthing cli show version; done
  soon ls wp-content/uploads mosquitto/mosquitto.conf gitea/custom {syncthing,laptop}/inbox ../appdata/db/mysql
}

# work DAY gives each application something with that name.
work() {
  as_author /wp/v2/posts -o /dev/null -d "status=publish&title=$1"
  as_author /wp/v2/media -o /dev/null -F "file=@-;filename=$1.txt" <<<"$1"
  mosquitto_pub -h 127.0.0.1 -u ann -P secret -q 1 -r -t day -m "$1"
  rm -rf ../notes; quietly git clone $forge/ann/notes ../notes
  git -C ../notes -c user.name=ann -c user.email=ann@home.test commit -q --allow-empty -m "$1"
  quietly git -C ../notes push
  echo "$1" >"syncthing/inbox/$1"
  soon x laptop test -e "/inbox/$1"
}

# answers prints what the applications have of that work, and files what their folders have.
answers() {
  echo posts: $(blog '/wp/v2/posts&orderby=id&order=asc' | jq -r '.[].title.rendered')
  echo uploads: $(get $(blog '/wp/v2/media&orderby=id&order=asc' | jq -r '.[].source_url'))
  echo commits: $(get $forge/api/v1/repos/ann/notes/commits | jq -r 'reverse[].commit.message')
  echo synced: $(x laptop ls /inbox)
  echo retained: $(retained -u ann -P secret)
}
bare() { git --git-dir gitea/repositories/ann/notes.git "$@"; }
files() {
  echo uploads: $(cat wp-content/uploads/*/*/*) commits: $(bare log --reverse --format=%s) synced: $(cat laptop/inbox/*)
}

## Bring it up.
echo "APPDATA=$(realpath ../appdata)" >.env
install -d -o 999 -g 999 ../appdata/db
install -d -o 33 -g 33 wp-content/uploads
install -m 600 /dev/null passwd
mkdir -p {syncthing,laptop}/inbox
chown -R 1883:1883 mosquitto passwd
chown -R 1000:1000 gitea syncthing laptop
for s in syncthing laptop; do
  c run --rm -T $s syncthing generate --no-default-folder --skip-port-probing
  sed -Ei 's/<(.*Announce|relays|nat|crashReporting)Enabled>true/<\1Enabled>false/' $s/config/config.xml
done
c up -d; ready
$COMPOSE ps --services | sort
#> db gitea laptop mosquitto syncthing wordpress

## Set up the applications. Gitea adds its secrets to its configuration.
sql "create database blog; grant all on blog.* to blog identified by 'secret'"
get 'localhost:8080/wp-admin/install.php?step=2' -d 'weblog_title=Home&user_name=ann&admin_email=ann@home.test' \
  -d 'admin_password=secret&admin_password2=secret' | grep -o 'Success!'
as_author /wp/v2/posts/1 -o /dev/null -X DELETE
c exec -T gitea gitea admin user create --username ann --password secret-word --email ann@home.test --admin
get $forge/api/v1/user/repos -o /dev/null --json '{"name": "notes"}'
grep -o INTERNAL_TOKEN gitea/custom/conf/app.ini
pair() {
  x $1 sh -ec 'syncthing cli config devices add --device-id $0
    syncthing cli config devices $0 addresses add tcp://$1:22000
    syncthing cli config folders add --id inbox --path /inbox --fswatcher-enabled --fswatcher-delays 1
    syncthing cli config folders inbox devices add --device-id $0
    syncthing cli config options reconnect-intervals set 5' "$(x $2 syncthing --device-id)" $2
}
pair syncthing laptop; pair laptop syncthing
#> Success! INTERNAL_TOKEN

## A service writes a single file.
for user in ann bob; do x mosquitto mosquitto_passwd -b /tmp/passwd $user secret; done
cut -d: -f1 passwd; stat -c '%u %a' passwd
c restart mosquitto; ready
#> ann bob 1883 600

## Post, upload, publish, push, and drop a file into the inbox. Look at the uploads.
work d03; answers; files; stat -c '%u %a' wp-content/uploads/*/*/*
#> posts: d03 uploads: d03 commits: d03 synced: d03 retained: d03
#> uploads: d03 commits: d03 synced: d03 33 644

## Edit configuration in folders and in single files, and restart.
retained; retained -u bob -P secret
sed -i 's/allow_anonymous true/allow_anonymous false/' mosquitto/mosquitto.conf
sed -i /^bob:/d passwd
sed -i s/Forge/Smithy/ gitea/custom/conf/app.ini
sed -i 's/= 50/= 60/' my.cnf
echo "define('WP_HOME', 'http://blog.test');" >>wp-config.php
c restart; ready
retained 2>/dev/null || echo refused $?
retained -u bob -P secret 2>/dev/null || echo refused $?
get localhost:3000 | grep -o '<title>.*</title>'; sql 'select @@max_connections'; blog / | jq -r .home
#> d03 d03 refused 5 refused 5 <title>Smithy</title> 60 http://blog.test

## Add a plugin, and tar the uploads, while all runs.
mkdir wp-content/mu-plugins
echo '<?php add_filter("option_blogname", fn() => "Plugged");' >wp-content/mu-plugins/name.php
blog / | jq -r .name
work d10
tar cf ../uploads.tar --sort=name wp-content/uploads; tar xOf ../uploads.tar
#> Plugged d03 d10

## Lose the uploads, and unpack them into the running site.
x wordpress sh -c 'rm -r /var/www/wp-content/uploads/*'
ls wp-content/uploads
tar xf ../uploads.tar; answers
#> posts: d03 d10 uploads: d03 d10 commits: d03 d10 synced: d03 d10 retained: d10

## Stop for a backup. After down the files are still those: data, owners, modes and times.
c stop; tar cf ../backup.tar -C .. "${PWD##*/}" appdata
c down; tar df ../backup.tar -C ..; files
#> uploads: d03 d10 commits: d03 d10 synced: d03 d10

## Go on.
c up -d; ready; work d17; answers
#> posts: d03 d10 d17 uploads: d03 d10 d17 commits: d03 d10 d17 synced: d03 d10 d17 retained: d17

## Regret it: down, and unpack the backup.
c down; rm -r ./* ../appdata; tar xf ../backup.tar -C ..

## The applications are as they were then.
c up -d; ready; answers; work d21
#> posts: d03 d10 uploads: d03 d10 commits: d03 d10 synced: d03 d10 retained: d10

## Go on under Docker.
c down
COMPOSE='docker compose'
c up -d; ready; answers; work d24
x mosquitto mosquitto_passwd -b /tmp/passwd eve secret
c down
#> posts: d03 d10 d21 uploads: d03 d10 d21 commits: d03 d10 d21 synced: d03 d10 d21 retained: d21

## And come back.
c up -d; ready; retained -u eve -P secret; work d28; answers
#> d24 posts: d03 d10 d21 d24 d28 uploads: d03 d10 d21 d24 d28 commits: d03 d10 d21 d24 d28
#> synced: d03 d10 d21 d24 d28 retained: d28

## Ordinary folders are left, with all data and nothing else.
x -u root db mariadb-check --all-databases --silent
c down -v; files; bare fsck --no-progress; cut -d: -f1 passwd
grep -F "${PWD%/*}/" /proc/mounts || find .. -iname '*rookery*'
stat -c '%n %u %a' * ../appdata/*
#> uploads: d03 d10 d21 d24 d28 commits: d03 d10 d21 d24 d28 synced: d03 d10 d21 d24 d28 ann eve
#> compose.yaml 0 644 gitea 1000 755 laptop 1000 755 mosquitto 1883 755 my.cnf 0 644 passwd 1883 600
#> syncthing 1000 755 wp-config.php 0 644 wp-content 0 755 ../appdata/db 999 755
