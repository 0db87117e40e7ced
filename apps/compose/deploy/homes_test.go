package deploy

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
)

// The peers cannot be asked here, so the first `up` pins nothing: only the pods know where the data is.
func TestEachVerbKeepsAPathWhereItWasWritten(t *testing.T) {
	t.Parallel()
	file := strings.NewReplacer("data:/data", "/srv/db:/data", "exit 0", "exit 0\n    volumes: [/srv/job:/data]").Replace(shop)
	type verb func(context.Context, *Project, *user) error
	up := func(ctx context.Context, p *Project, u *user) error { return p.Up(ctx, u.model(file), UpOptions{}) }
	for name, verbs := range map[string]verb{
		"up":       up,
		"converge": func(ctx context.Context, p *Project, u *user) error { return p.Converge(ctx, u.model(file), false) },
		"restart":  func(ctx context.Context, p *Project, _ *user) error { return p.Restart(ctx, Scope{}, false, nil) },
		"stop": func(ctx context.Context, p *Project, _ *user) error {
			return errors.Join(p.Stop(ctx, nil, nil), p.Start(ctx, Scope{Named: []string{"migrate"}}, Wait{}))
		},
		"down": func(ctx context.Context, p *Project, u *user) error {
			return errors.Join(p.Down(ctx, DownOptions{Volumes: true}), up(ctx, p, u))
		},
		"rm": func(ctx context.Context, p *Project, u *user) error {
			return errors.Join(p.Remove(ctx, nil, RemoveOptions{Stop: true}), up(ctx, p, u))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := newUser(t, "home-"+name)
			u.must(u.up(file, UpOptions{}))
			u.client.LocalPeer = "b"
			u.must(u.do(func(ctx context.Context, p *Project) error { return verbs(ctx, p, u) }))
			for service, want := range map[string][]string{"db": {"a"}, "migrate": {"a"}, "web": nil} {
				if inPlace := name == "stop" || name == "restart"; inPlace && service == "db" {
					want = nil // it has kept its pod
				}
				if _, pin := u.look().running(service).pin(); !slices.Equal(pin.Values, want) {
					t.Errorf("%s is pinned to %v, want %v", service, pin.Values, want)
				}
			}
		})
	}
}
