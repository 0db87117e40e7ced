package deploy

import (
	"context"
	"fmt"
	"testing"

	"github.com/rundigitalplatform/rookery/api/container"
)

func serviceNamed(service, container string) string {
	return fmt.Sprintf("services: {%s: {image: a, container_name: %s}}", service, container)
}

func (u *user) stopAll() {
	u.t.Helper()
	u.must(u.do(func(ctx context.Context, p *Project) error { return p.Stop(ctx, nil, nil) }))
}

func TestARenamedServiceDoesNotRunTwice(t *testing.T) {
	t.Parallel()
	u, renamed := newUser(t, "renamed-db"), serviceNamed("database", "renamed_db")
	u.must(u.up(serviceNamed("postgres", "renamed_db"), UpOptions{}))
	u.fails(u.up(renamed, UpOptions{}), `"renamed_db" is in use by service postgres`, "--remove-orphans")
	u.wantNoWrites()
	u.stopAll()
	u.fails(u.up(renamed, UpOptions{IgnoreOrphans: true}), "is in use by service postgres")
	u.wantNoWrites()
	u.must(u.up(renamed, UpOptions{RemoveOrphans: true}))
	u.wantSaid("renamed_db Removed", "renamed_db Created")
	u.wantStates("database running")

	source := newEditor(t, u.name)
	source.must(source.do(func(ctx context.Context, p *Project) error {
		return p.Converge(ctx, source.model(serviceNamed("third", "renamed_db")), false)
	}))
	source.wantSaid("renamed_db Stopped", "renamed_db Removed", "renamed_db Created")
}

func TestAContainerNameIsUniqueAmongProjects(t *testing.T) {
	t.Parallel()
	holder, u := newUser(t, "name_holder"), newUser(t, "name-second")
	holder.must(holder.up("services: {db: {image: a, container_name: held_db}, web: {image: a, scale: 2}}", UpOptions{}))
	for _, name := range []string{"held_db", "name_holder-web-2"} {
		u.fails(u.up(serviceNamed("a", name), UpOptions{}), name, "`rookery compose -p name_holder down`")
		u.wantNoWrites()
	}
	u.fails(u.up("services: {a: {image: a}, b: {image: a, container_name: name-second-a-1}}", UpOptions{}), "is in use by service a")
	u.wantNoWrites()

	model := u.model("services: {a: {image: a, depends_on: [b]}, b: {image: a}}")
	u.fails(u.do(func(ctx context.Context, p *Project) error {
		_, err := p.Run(ctx, model, RunOptions{Service: model.Services["a"], Name: "held_db", Detach: true})
		return err
	}), "project name_holder")
	u.wantNoWrites()

	source := newEditor(t, u.name)
	source.fails(source.do(func(ctx context.Context, p *Project) error {
		return p.Converge(ctx, source.model(serviceNamed("a", "held_db")), false)
	}), "project name_holder")
	source.wantNoWrites()

	holder.must(holder.down(DownOptions{}))
	u.must(u.up(serviceNamed("a", "held_db"), UpOptions{}))
}

func TestAUsersContainerNamesAreHerOwn(t *testing.T) {
	t.Parallel()
	tenant, _ := newTenant(t, "names-tenant")
	u := newUser(t, "names-admin")
	u.must(u.up(serviceNamed("a", "admin_first"), UpOptions{}))
	both := "services: {a: {image: a, container_name: admin_first}, b: {image: a, container_name: tenant_first}}"
	tenant.must(tenant.up(both, UpOptions{}))
	u.must(u.up(both, UpOptions{}))
	tenant.fails(tenant.up(serviceNamed("c", "tenant_first"), UpOptions{}), "is in use by service b,")
}

// An earlier version has let two services have one name.
func TestANameThatRunsTwiceIsNotStartedAgain(t *testing.T) {
	t.Parallel()
	u, file := newUser(t, "twice-old"), serviceNamed("database", "twice_db")
	u.must(u.up("services: {database: {image: a, container_name: twice_db}, postgres: {image: a}}", UpOptions{}))
	u.must(u.do(func(ctx context.Context, p *Project) error {
		d := container.Description{Services: []container.Member{{Service: "postgres", Container: "postgres", ContainerName: "twice_db"}}, Replicas: 1}
		return p.patch(ctx, key{kindDeployment, "postgres"}, jsonOf(d), "metadata", "annotations", container.DescriptionAnnotation)
	}))
	u.must(u.up(file, UpOptions{}))
	u.wantStates("database running, postgres running")
	u.stopAll()
	for _, verb := range []func(context.Context, *Project) error{
		func(ctx context.Context, p *Project) error { return p.Start(ctx, Scope{}, Wait{}) },
		func(ctx context.Context, p *Project) error { return p.Restart(ctx, Scope{}, false, nil) },
		func(ctx context.Context, p *Project) error { return p.Up(ctx, u.model(file), UpOptions{}) },
	} {
		u.fails(u.do(verb), `"twice_db" is in use`, "--remove-orphans")
		u.wantNoWrites()
	}
}
