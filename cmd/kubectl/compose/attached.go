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

	"github.com/rundigitalplatform/rookery/compose/deploy"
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
	u.Attach = &deploy.LogOptions{Services: started}
	u.logs.connect(s, project.Name, u.Attach)
	a := u.listen(model, followed)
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
	if err := stopAfterUp(ctx, project, started, u.Wait.Grace); err != nil {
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

// listen prints the lines of the followed services, and hears of the ends of all.
func (u *upFlags) listen(model *types.Project, followed []string) *attachment {
	a := &attachment{begun: make(chan struct{}), aborted: make(chan struct{})}
	unheard := func(c deploy.Container) bool { return !slices.Contains(followed, c.Service) }
	begin := u.Attach.Begin
	u.Attach.Begin = func(all []deploy.Container) {
		close(a.begun)
		begin(slices.DeleteFunc(slices.Clone(all), unheard))
	}
	u.Attach.Line = func(c deploy.Container, at time.Time, text string) {
		if !unheard(c) {
			u.logs.line(c, at, text)
		}
	}
	u.Attach.Exit = func(c deploy.Container) {
		if u.logs.exited(c); a.code == nil && u.aborts(model, c) {
			if a.code = &c.ExitCode; u.exitCodeFrom != "" {
				a.code = new(terminatedCode)
			}
			close(a.aborted)
		}
		if a.code != nil && c.Service == u.exitCodeFrom {
			a.code = &c.ExitCode
		}
	}
	return a
}

// terminatedCode stands for the exit code of a container whose pod has gone before the code was seen.
const terminatedCode = 128 + int(syscall.SIGTERM)

// aborts tells whether a container's end stops the others. One that has done what others wait for does not.
func (u *upFlags) aborts(model *types.Project, c deploy.Container) bool {
	if c.ExitCode == 0 && c.Service != u.exitCodeFrom {
		for _, service := range model.Services {
			if service.DependsOn[c.Service].Condition == types.ServiceConditionCompletedSuccessfully {
				return false
			}
		}
	}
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
