#!/usr/bin/env bash
# MariaDB, Redis, Gitea, WordPress and two Syncthings on one volume.
#   applications.sh run         starts them, and notes each commit that they acknowledge in /receipts/NAME
#   applications.sh audit NAME  prints "ok" if the data of one is intact, and then the IDs that it has
set -u
top=/data/applications
export HOME=$top GITEA_WORK_DIR=$top/gitea
sql() { mariadb --no-defaults -S /tmp/mariadb -u root -N -e "$1"; }
forge() { curl -fsS -m 60 -H "Authorization: token $(<$top/token)" "http://127.0.0.1:3000/api/v1$1" "${@:2}"; }
soon() { until "$@" &>/dev/null; do sleep 0.5; done; }
always() { while :; do "$@"; sleep 1; done; }

# wordpress runs some PHP inside WordPress. $2 is its $argv[1].
wordpress() {
  php -r 'foreach (["DB_NAME" => "blog", "DB_USER" => "root", "DB_PASSWORD" => "", "DB_HOST" => "localhost:/tmp/mariadb",
    "ABSPATH" => "/usr/share/wordpress/", "WP_CONTENT_DIR" => getenv("HOME") . "/wp-content", "WP_SITEURL" => "http://127.0.0.1",
    "WP_HTTP_BLOCK_EXTERNAL" => true, "DISABLE_WP_CRON" => true, "WP_INSTALLING" => $argv[1] == "install"] as $k => $v) define($k, $v);
    $table_prefix = "wp_"; $_SERVER["HTTP_HOST"] = "127.0.0.1"; require ABSPATH . "wp-settings.php";'"$1" -- "$2"
}

serve_mariadb() {
  mariadbd --no-defaults --datadir=$top/mariadb --socket=/tmp/mariadb --skip-networking --skip-grant-tables --innodb-log-file-size=8M
}
serve_redis() { redis-server --bind 127.0.0.1 --dir $top/redis --appendonly yes --appendfsync always --auto-aof-rewrite-min-size 64kb; }
serve_gitea() { soon sql 'select 1'; gitea web; }
serve_syncthing() { syncthing serve --no-browser --no-restart --home "$top/$1"; }

set_up_syncthing() {
  local side devices='' members=''
  for side in 1 2; do
    syncthing generate --home $top/$side --no-default-folder --skip-port-probing
    id=$(syncthing --home $top/$side --device-id)
    devices+="<device id='$id'><address>tcp://127.0.0.1:2200$side</address></device>" members+="<device id='$id'/>"
  done
  for side in 1 2; do
    cat >$top/$side/config.xml <<END
<configuration version="37">
<folder id="f" path="$top/$side/files" fsWatcherEnabled="true" fsWatcherDelayS="1" rescanIntervalS="20">$members</folder>
$devices<gui enabled="false"/>
<options><listenAddress>tcp://127.0.0.1:2200$side</listenAddress><reconnectionIntervalS>5</reconnectionIntervalS>
<globalAnnounceEnabled>false</globalAnnounceEnabled><localAnnounceEnabled>false</localAnnounceEnabled><natEnabled>false</natEnabled>
<relaysEnabled>false</relaysEnabled><crashReportingEnabled>false</crashReportingEnabled><urAccepted>-1</urAccepted></options>
</configuration>
END
  done
}

# set_up leaves MariaDB and Gitea running.
set_up() {
  rm -rf $top
  mkdir -p $top/{redis,wp-content,gitea/custom/conf,{1,2}/files/.stfolder,mariadb}
  always serve_mariadb &
  soon sql shutdown # InnoDB writes its first pages only then
  soon sql 'create database shop; create table shop.sales (id varchar(60) primary key); create database blog; create database gitea'
  wordpress 'require ABSPATH . "wp-admin/includes/upgrade.php"; wp_install("Shop", "ann", "ann@shop.test", false);' install
  cat >$top/gitea/custom/conf/app.ini <<END
[server]
HTTP_ADDR = 127.0.0.1
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = mysql
HOST = /tmp/mariadb
NAME = gitea
USER = root
[security]
INSTALL_LOCK = true
[log]
LEVEL = Warn
[git.config]
core.fsync = all
[cron.update_checker]
ENABLED = false
END
  gitea migrate
  gitea admin user create --username ann --password secret-word --email ann@shop.test --admin
  gitea admin user generate-access-token --username ann --scopes all --raw >$top/token
  always serve_gitea &
  soon forge /user/repos --json '{"name": "sales", "auto_init": true}'
  set_up_syncthing
  find $top -type f,d -exec sync {} + || true # some are temporary
  touch $top/ready && sync $top
}

commit_mariadb() { sql "insert into shop.sales values ('$1')"; }
commit_redis() { [ "$(redis-cli sadd sales "$1")" = 1 ]; }
# These two promise nothing of their files, which they do not sync. The row is what they acknowledge.
commit_gitea() {
  [[ $1 != *0 ]] || forge "/repos/ann/sales/contents/$1" --json '{"content": "c2FsZQ=="}' || return
  forge /repos/ann/sales/issues --json "{\"title\": \"$1\"}"
}
commit_wordpress() {
  [ "$(wordpress 'wp_upload_bits(md5($argv[1]) . ".txt", null, $argv[1]);
    echo wp_insert_post(["post_title" => $argv[1], "post_status" => "draft"]) ? "saved" : "";' "$1")" = saved ]
}
commit_syncthing() { echo "$1" | dd of="$top/1/files/${1//\//-}" conv=fsync status=none && sync $top/1/files; }

# teller commits IDs of the form PEER/SESSION/NUMBER with pauses. An error ends the session.
teller() {
  local session n=0
  session=$PEER/$(cut -c1-8 /proc/sys/kernel/random/uuid)
  while ((++n)) && "commit_$1" "$session/$n" &>/dev/null; do echo "$session/$n" >>"/receipts/$1"; sleep "$2"; done
}

run() {
  trap exit INT TERM
  if [ -e $top/ready ]; then
    always serve_mariadb &
    always serve_gitea &
  else
    set -e; set_up; set +e
  fi
  always serve_redis &
  for side in 1 2; do always serve_syncthing $side & done
  for name in mariadb redis syncthing; do always teller $name 0.3 & done
  for name in gitea wordpress; do always teller $name 1 & done
  wait
}

check() { mariadb-check --no-defaults -S /tmp/mariadb -u root --silent "$@" && echo ok; }
audit_mariadb() { check shop && sql 'select id from shop.sales'; }
audit_redis() { [ "$(redis-cli ping)" = PONG ] && echo ok && redis-cli smembers sales; }
audit_wordpress() { check blog && sql 'select post_title from blog.wp_posts'; }
audit_gitea() {
  forge /repos/ann/sales/commits?limit=1 >/dev/null || return
  git -C $top/gitea/data/gitea-repositories/ann/sales.git fsck --no-progress --no-dangling 2>&1
  check gitea && sql 'select name from gitea.issue'
}
# The files have to reach the second Syncthing. One that it had lost would be deleted from the first.
audit_syncthing() {
  local end=$((SECONDS + 60))
  tr / - </receipts/syncthing | sort >/tmp/awaited
  while ((SECONDS < end)) && [ "$(ls $top/2/files | comm -23 /tmp/awaited -)" ]; do sleep 0.3; done
  echo ok
  find $top/2/files -name 'h*' -exec cat {} +
}

case $1 in
  run) run ;;
  audit) "audit_$2" ;;
esac
