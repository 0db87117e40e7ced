package compose

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
)

// followed are the services whose logs an attached `up` prints, of those that it starts.
func (u *upFlags) followed(model *types.Project, started []string) ([]string, error) {
	for _, name := range slices.Concat(u.attach, u.noAttach, strings.Fields(u.exitCodeFrom)) {
		if !slices.Contains(started, name) {
			return nil, fmt.Errorf("service %q is not among those that this `up` starts: %s", name, strings.Join(started, ", "))
		}
	}
	return slices.DeleteFunc(slices.Clone(started), func(name string) bool {
		switch attach := model.Services[name].Attach; {
		case slices.Contains(u.noAttach, name):
			return true
		case len(u.attach) > 0:
			return !slices.Contains(u.attach, name)
		case attach != nil && !*attach:
			return true
		}
		return len(u.Services) > 0 && !u.attachDependencies && !slices.Contains(u.Services, name)
	}), nil
}

// attachment is what an attached `up` has heard of its containers.
type attachment struct {
	// begun is closed when the project is applied, and aborted when a container's end is to stop the others.
	begun, aborted chan struct{}
	// code is the one to exit with after that; nil until then. Only the calls of Up write it.
	code *int
}

// attached is `up` without -d. It stops what it has started after Ctrl-C, or when a flag says so for a container's end.
func (u *upFlags) attached(ctx context.Context, s *session, model *types.Project, project *deploy.Project) error {
	started, err := deploy.Selection(model, u.Services, u.NoDeps)
	if err != nil {
		return err
	}
	followed, err := u.followed(model, started)
	if err != nil {
		return err
	}
	// As in Docker Compose, the named services decide when it ends, and only they are stopped.
	named := started
	if u.Attach = (&deploy.LogOptions{Services: started, Awaited: followed}); len(u.Services) > 0 {
		named, u.Attach.Awaited = u.Services, u.Services
	}
	u.logs.connect(s, project.Name, u.Attach)
	a := u.listen(followed)
	// The logs go on while the containers stop.
	following, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- project.Up(following, model, u.UpOptions) }()
	select {
	case err := <-ended:
		if ended <- err; !isClosed(a.aborted) {
			return err
		}
	case <-a.aborted:
	case <-ctx.Done():
		if !isClosed(a.begun) {
			cancel()
			return <-ended
		}
	}
	if isClosed(a.aborted) {
		s.report().line("Aborting on container exit...")
	} else {
		s.report().line("Gracefully stopping... (press Ctrl+C again to force)")
	}
	if err := stopAfterUp(ctx, project, named, u.Wait.Grace); err != nil {
		return err
	}
	if <-ended; ctx.Err() != nil { // Up may say that its services were stopped, which is no news
		return deploy.Exit(interruptedCode)
	}
	return deploy.Exit(*a.code)
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// listen prints the lines of the followed services, and hears of the ends of the awaited ones.
func (u *upFlags) listen(followed []string) *attachment {
	a := &attachment{begun: make(chan struct{}), aborted: make(chan struct{})}
	unheard := func(c container.Container) bool { return !slices.Contains(followed, c.Service) }
	begin := u.Attach.Begin
	u.Attach.Begin = func(all []container.Container) {
		close(a.begun)
		all = slices.DeleteFunc(slices.Clone(all), unheard)
		begin(all)
		u.logs.attaching(all)
	}
	heard := func(print func(container.Container, time.Time, string)) func(container.Container, time.Time, string) {
		return func(c container.Container, at time.Time, text string) {
			if !unheard(c) {
				print(c, at, text)
			}
		}
	}
	u.Attach.Line, u.Attach.ErrLine = heard(u.logs.line), heard(u.logs.errLine)
	var coded bool // by --exit-code-from
	u.Attach.Exit = func(c container.Container) {
		if awaited := u.Attach.Awaited; len(awaited) > 0 && !slices.Contains(awaited, c.Service) && c.Service != u.exitCodeFrom {
			return
		}
		if u.logs.exited(c); a.code == nil && u.aborts(c) {
			a.code = new(c.ExitCode)
			close(a.aborted)
		}
		if a.code != nil && c.Service == u.exitCodeFrom && !coded {
			a.code, coded = &c.ExitCode, true
		}
	}
	return a
}

// aborts tells whether a container's end stops the others.
func (u *upFlags) aborts(c container.Container) bool {
	return u.abortOnExit || u.exitCodeFrom != "" && !u.abortOnFailure || u.abortOnFailure && c.ExitCode != 0
}

// stopAfterUp stops services although ctx has ended. A further Ctrl-C kills them, and a third ends the wait.
func stopAfterUp(ctx context.Context, project *deploy.Project, services []string, grace *int64) (err error) {
	for _, grace := range []*int64{grace, new(int64)} {
		again, stop := signal.NotifyContext(context.WithoutCancel(ctx), os.Interrupt, syscall.SIGTERM)
		err = project.Stop(again, services, grace)
		interrupted := again.Err() != nil
		if stop(); !interrupted {
			break
		}
	}
	return err
}
