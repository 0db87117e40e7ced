package deploy

import (
	"context"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/apps/compose/load"
)

func TestOnlyTheServicesThatStartCanRefuse(t *testing.T) {
	t.Parallel()
	u := newUser(t, "unselected")
	up := func(service string) error {
		model, _, err := load.Project(t.Context(), load.Options{
			Files: []string{"-"}, Directory: u.dir, Name: u.name, Services: []string{service}, Stdin: strings.NewReader(`
services:
  plain: {image: a, container_name: unselected_one}
  twin: {image: a, container_name: unselected_one}
  env: {image: a, env_file: absent.env}
  dependent: {image: a, depends_on: [env]}
  secret: {image: a, secrets: [key]}
secrets: {key: {environment: UNSET}}`),
		})
		u.must(err)
		return u.do(func(ctx context.Context, p *Project) error {
			return p.Up(ctx, model, UpOptions{Services: []string{service}})
		})
	}
	u.must(up("plain"))
	u.fails(up("twin"), "is in use by service plain")
	u.fails(up("dependent"), "services.env.env_file", "absent.env not found")
	u.fails(up("secret"), "the variable UNSET is not set")
	u.wantStates("plain running")
}

func TestAPortClashesOnlyAmongServicesThatAreUp(t *testing.T) {
	t.Parallel()
	u := newUser(t, "alternatives")
	up := func(services ...string) error {
		model, _, err := load.Project(t.Context(), load.Options{
			Files: []string{"-"}, Directory: u.dir, Name: u.name, Stdin: strings.NewReader(`
services:
  prod: {image: a, ports: ["18093:80"]}
  dev: {extends: prod}
  other: {image: a}`),
		})
		u.must(err)
		return u.do(func(ctx context.Context, p *Project) error { return p.Up(ctx, model, UpOptions{Services: services}) })
	}
	u.fails(up(), "also published by the service")
	for _, order := range [][2]string{{"prod", "dev"}, {"dev", "prod"}} {
		u.must(up(order[0]))
		u.fails(up(order[1]), "also published by the service")
		u.must(up("other"))
		u.must(u.do(func(ctx context.Context, p *Project) error { return p.Down(ctx, DownOptions{}) }))
	}
}
