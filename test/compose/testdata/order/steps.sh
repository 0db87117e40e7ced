# The order of start, health and restarts.
compose up -d
states() { compose ps -a --format '{{.Service}} {{.State}} {{.ExitCode}} {{.Health}}' | sed 's/ *$//' | sort; }
eventually states 'cache running 0 healthy' 'twice-more exited 1' 'until-success exited 0' 'unhealthy running 0 unhealthy'
runs() { compose exec -T web sh -c 'cd /log; cat order; grep -c run once until-success twice-more always unhealthy'; }
eventually runs 'web has started' 'always:3' 'twice-more:3' 'until-success:3'
show states
show runs

compose stop web
show compose ps --services --status running
compose start web
show compose ps --services --status running
