package compose

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

func (s *session) canAsk() bool {
	in, _ := s.In.(*os.File)
	return !s.dryRun && in != nil && term.IsTerminal(int(in.Fd()))
}

// ask returns the answer in lower case; "" if there is none.
func (s *session) ask(ctx context.Context, question string) string {
	fmt.Fprint(s.ErrOut, question)
	answers := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(s.In).ReadString('\n')
		answers <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		return ""
	case answer := <-answers:
		return answer
	}
}

func isYes(answer string) bool { return answer == "y" || answer == "yes" }

// asker returns [deploy.UpOptions.Agrees]. One answer holds for all paths that follow if it is "all".
func (s *session) asker(ctx context.Context, yes bool) func(string) bool {
	if !yes && !s.canAsk() {
		return nil
	}
	return func(path string) bool {
		if yes || ctx.Err() != nil {
			return yes
		}
		answer := s.ask(ctx, fmt.Sprintf("Replicate %s, so that its service survives this machine? Its files are copied "+
			"into a volume, which is mounted on it until `down`. [y/N/all] ", printable.Text(path)))
		yes = answer == "all" || answer == "a"
		return yes || isYes(answer)
	}
}

func (s *session) yesFlag(f *pflag.FlagSet) {
	f.BoolVarP(&s.yes, "yes", "y", false, "do not ask before giving the project more of the machine")
}

// accept is [load.Options.Accept].
func (s *session) accept(ctx context.Context, file string, gains []string) error {
	what := printable.Line(fmt.Sprintf("a container may have written %s, and the project now asks for more of this machine: %s",
		file, strings.Join(gains, "; ")))
	switch {
	case s.yes:
		s.report().line("Warning: " + what)
	case !s.canAsk():
		return fmt.Errorf("%s. If that change is yours, run this in a terminal, or add --yes", what)
	case !isYes(s.ask(ctx, "Warning: "+what+"\nIs that change yours? [y/N] ")):
		return errors.New("nothing was changed: restore the project's files, and mount them with :ro")
	}
	return nil
}

// restartAsker returns [deploy.UpOptions.Restarts].
func (s *session) restartAsker(ctx context.Context) func(string, []string) bool {
	if !s.yes && !s.canAsk() {
		return nil
	}
	return func(path string, projects []string) bool {
		return s.yes || isYes(s.ask(ctx, fmt.Sprintf("Replicate %s, and share it with %s? Their services have parts of it, "+
			"and are down while it is copied. [y/N] ", printable.Text(path), strings.Join(projects, ", "))))
	}
}

// splitAsker returns [deploy.UpOptions.Splits].
func (s *session) splitAsker(ctx context.Context) func(string) bool {
	return func(cost string) bool {
		return s.yes || s.canAsk() && isYes(s.ask(ctx, printable.Text(cost)+".\nReplicate them, and split the links? [y/N] "))
	}
}

// watchAsker returns [deploy.UpOptions.Unwatches].
func (s *session) watchAsker(ctx context.Context) func(string) bool {
	return func(cost string) bool {
		return s.yes || s.canAsk() && isYes(s.ask(ctx, printable.Text(cost)+" until you restart it.\nContinue? [y/N] "))
	}
}

// foundAsker returns [deploy.FoundOptions.Ask]. Neither answer is the default, and --yes gives none.
func (s *session) foundAsker(ctx context.Context) func(string) string {
	if !s.canAsk() {
		return nil
	}
	return func(offer string) string {
		switch answer := s.ask(ctx, "Warning: "+offer+"Give the services that data? With no, they begin without it. [y/n] "); {
		case isYes(answer):
			return deploy.UseFound
		case answer == "n" || answer == "no":
			return deploy.IgnoreFound
		}
		return ""
	}
}

// consoleOptions returns [deploy.UpOptions.Console]. --yes discards no edit: scripts have it for other questions.
func (s *session) consoleOptions(ctx context.Context, model *types.Project, discard bool) deploy.ConsoleOptions {
	o := deploy.ConsoleOptions{OtherEnvFile: len(s.files.EnvFiles) > 0 || model.Environment["COMPOSE_ENV_FILES"] != "" ||
		isSet(model, consts.ComposeDisableDefaultEnvFile)}
	if discard {
		o.Discards = func(*deploy.EditedError) bool {
			s.report().line("Warning: this undoes an edit that was made in the console")
			return true
		}
	} else if s.canAsk() {
		o.Discards = func(edit *deploy.EditedError) bool {
			return isYes(s.ask(ctx, "Warning: "+printable.Text(edit.Summary())+"Undo that edit? [y/N] "))
		}
	}
	return o
}
