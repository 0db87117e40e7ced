x-app: &app {image: "localhost/month:1", restart: unless-stopped}
x-syncthing: &syncthing
  <<: *app
  user: "1000:1000"
  environment: {STHOMEDIR: /sync/config}
  command: syncthing serve --no-browser --no-restart --no-upgrade
services:
  db:
    <<: *app
    user: "999:999"
    command:
      - sh
      - -ec
      - test -d /var/lib/mysql/mysql || mariadb-install-db --force --skip-test-db; exec mariadbd
    volumes: ["${APPDATA}/db:/var/lib/mysql", "./my.cnf:/etc/mysql/my.cnf:ro"]
  wordpress:
    <<: *app
    command: [sh, -c, ". /etc/apache2/envvars; mkdir -p /run/apache2; rm -f /run/apache2/*.pid; exec apache2 -DFOREGROUND"]
    depends_on: [db]
    ports: ["8080:80"]
    volumes: ["./wp-content:/var/www/wp-content", "./wp-config.php:/etc/wordpress/config-default.php:ro"]
  mosquitto:
    <<: *app
    user: "1883:1883"
    command: mosquitto -c /mosquitto/mosquitto.conf
    ports: ["1883:1883"]
    volumes: ["./mosquitto:/mosquitto", "./passwd:/tmp/passwd"]
  gitea:
    <<: *app
    user: git
    environment: {GITEA_WORK_DIR: /data}
    command: gitea web
    ports: ["3000:3000"]
    volumes: ["./gitea:/data"]
  syncthing: {<<: *syncthing, volumes: ["./syncthing:/sync", "./syncthing/inbox:/inbox"]}
  laptop: {<<: *syncthing, volumes: ["./laptop:/sync", "./laptop/inbox:/inbox"]}
