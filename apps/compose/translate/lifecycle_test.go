package translate

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

func lifecycleOf(o outcome, service string) podoptions.Lifecycle {
	return o.options(service).Container(o.service(service).Container).Lifecycle
}

func TestLifecycleKeys(t *testing.T) {
	const no = `"restart":{"policy":"no"},`
	for keys, want := range map[string]string{
		``:                                      no + `"healthcheck":{}`,
		`restart: unless-stopped`:               `"restart":{"policy":"always"},"healthcheck":{}`,
		`restart: "on-failure:3"`:               `"restart":{"policy":"on-failure","maxAttempts":3},"healthcheck":{}`,
		`deploy: {mode: global}`:                `"restart":{"policy":"always"},"healthcheck":{}`,
		`restart: "no", deploy: {mode: global}`: no + `"healthcheck":{}`,
		`deploy: {replicas: 2}`:                 no + `"healthcheck":{}`,
		`healthcheck: {retries: 5}`:             no + `"healthcheck":{"retries":5}`,
		`restart: "no", deploy: {restart_policy: {delay: 5s, max_attempts: 2, window: 2m}}`: `"restart":{"policy":"always",` +
			`"maxAttempts":2,"window":"2m0s","delay":"5s"},"healthcheck":{}`,
		`healthcheck: {test: "ping $$HOST", start_period: 1m, interval: 500ms}`: no +
			`"healthcheck":{"test":["CMD-SHELL","ping $HOST"],"interval":"500ms","startPeriod":"1m0s"}`,
		`healthcheck: {test: [CMD, x], disable: true}`: no + `"healthcheck":{"test":["NONE"]}`,
		`post_start: [{command: "chown -R 1 /d", user: root, environment: [B=2, A=1]}], pre_stop: [{command: [bye]}]`: no +
			`"healthcheck":{},"postStart":[{"command":["chown","-R","1","/d"],"user":"root","env":["A=1","B=2"]}],` +
			`"preStop":[{"command":["bye"]}]`,
	} {
		o := translated(t, "services: {web: {image: x, "+keys+"}}")
		o.wantQuiet()
		if have, err := json.Marshal(lifecycleOf(o, "web")); err != nil || string(have) != "{"+want+"}" {
			t.Errorf("%s:\nhave %s %v\nwant {%s}", keys, have, err, want)
		}
		if errs := o.options("web").Validate(nil, &o.template("web").Spec); len(errs) > 0 {
			t.Errorf("%s: %v", keys, errs)
		}
	}
}

func TestLifecycleRefusals(t *testing.T) {
	for _, tt := range [][3]string{
		{`restart: sometimes`, "restart", "not a restart policy"},
		{`restart: "always:3"`, "restart", "not a restart policy"},
		{`restart: "on-failure:x"`, "restart", "not a restart policy"},
		{`deploy: {restart_policy: {condition: often}}`, "deploy.restart_policy", "not a condition"},
		{`healthcheck: {test: [CMD]}`, "healthcheck", "no command"},
		{`pre_stop: [{command: x, working_dir: here}]`, "pre_stop", "absolute"},
		{`pre_start: [{command: x, privileged: true}]`, "pre_start", "its own privileged"},
	} {
		translated(t, "services: {web: {image: x, "+tt[0]+"}}").wantFinding(compose.Refusal, "services.web."+tt[1], tt[2])
	}
}

func TestDependsOn(t *testing.T) {
	o := translated(t, `
services:
  my_db: {image: x}
  migrate: {image: x, depends_on: {my_db: {condition: service_healthy}}}
  debug: {image: x, profiles: [debug]}
  vpn: {image: x}
  web:
    image: x
    network_mode: service:vpn
    depends_on:
      migrate: {condition: service_completed_successfully}
      my_db: {condition: service_started, required: false}
      debug: {condition: service_started, required: false}`)
	o.wantQuiet()
	want := []podoptions.Dependency{
		{Kind: "Job", Name: "migrate", Container: "migrate", Condition: podoptions.WhenCompleted},
		{Kind: "Deployment", Name: "my-db", Container: "my-db", Condition: podoptions.WhenStarted, Optional: true},
		{Container: "vpn", Condition: podoptions.WhenStarted},
	}
	if have := lifecycleOf(o, "web").DependsOn; !slices.Equal(have, want) {
		t.Errorf("have %+v\nwant %+v", have, want)
	}
	for service, gates := range map[string]int{"my_db": 0, "migrate": 1, "web": 1} {
		if have := o.template(service).Spec.SchedulingGates; len(have) != gates {
			t.Errorf("%s has the gates %v", service, have)
		}
	}
}

func TestPodsDoNotWaitForEachOther(t *testing.T) {
	o := translated(t, `
services:
  vpn: {image: x}
  solver: {image: x, depends_on: [vpn]}
  app: {image: x, network_mode: "service:vpn", depends_on: [solver]}`)
	if podoptions.Gated(&o.template("vpn").Spec) == podoptions.Gated(&o.template("solver").Spec) {
		t.Error("exactly one of the two pods has to wait")
	}
	o.wantFinding(compose.Warning, "services.app.depends_on", "does not wait for solver")
}

func TestADependentFollowsAnUpdateIfItAsks(t *testing.T) {
	options := func(version int, service string) string {
		return translated(t, fmt.Sprintf(`
services:
  db: {image: "db:%d"}
  api: {image: x, depends_on: {db: {condition: service_started, restart: true}}}
  web: {image: x, links: [api]}
  cron: {image: x, depends_on: [db]}`, version)).template(service).Annotations[podoptions.Annotation]
	}
	for service, follows := range map[string]bool{"api": true, "web": true, "cron": false} {
		before, again, after := options(1, service), options(1, service), options(2, service)
		if again != before || (after != before) != follows {
			t.Errorf("%s: %s, again %s, then %s", service, before, again, after)
		}
	}
}

func TestPreStartIsAnInitContainer(t *testing.T) {
	o := translated(t, `
services:
  web:
    image: web
    environment: {A: "1"}
    mem_limit: 64m
    ulimits: {nofile: 100}
    networks: [default]
    pre_start: [{command: [migrate], user: root, environment: {B: "2"}}, {image: other, command: [seed]}]`)
	o.wantQuiet()
	inits := o.template("web").Spec.InitContainers
	if len(inits) != 2 || inits[0].Image != "web" || len(inits[0].Env) != 2 || inits[0].Args[0] != "migrate" ||
		inits[1].Image != "other" || o.options("web").Container(inits[0].Name).User != "root" {
		t.Errorf("%+v", inits)
	}
	if errs := o.options("web").Validate(nil, &o.template("web").Spec); len(errs) > 0 {
		t.Error(errs)
	}
}

func TestAStackIsToldThatNothingRestartsIt(t *testing.T) {
	translated(t, "services: {web: {image: x, deploy: {replicas: 2}}}").
		wantFinding(compose.Note, "services.web.restart", "Swarm would restart it")
}
