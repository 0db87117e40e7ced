package compose

import (
	"cmp"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/client-go/tools/remotecommand"
	"k8s.io/kubectl/pkg/util/term"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
)

func execCommand(s *session) *cobra.Command {
	var o podoptions.Exec
	var t terminalFlags
	var detach bool
	var index int
	c := &cobra.Command{
		Use: "exec SERVICE COMMAND [ARG...]", Short: "Run a command in a container that runs", Args: cobra.MinimumNArgs(2),
		Example: "  rookery compose exec web sh\n  rookery compose exec -T -u postgres db pg_dumpall > dump.sql",
	}
	f := c.Flags()
	f.SetInterspersed(false)
	t.addFlags(f)
	f.BoolVarP(&detach, "detach", "d", false, "do not wait for the command; it needs sh in the container")
	f.StringArrayVarP(&o.Env, "env", "e", nil, "set a variable, as `NAME=VALUE`, or NAME for its value here")
	f.StringVarP(&o.User, "user", "u", "", "run it as this `user`")
	f.StringVarP(&o.WorkDir, "workdir", "w", "", "run it in this `directory`")
	f.IntVar(&index, "index", 0, "the `number` of the replica")
	missingFlags(f, "give the service privileged: true, or use `rookery debug`", "privileged")
	c.RunE = func(c *cobra.Command, args []string) error {
		model, project, err := s.findEach(c.Context(), args[:1])
		if err != nil {
			return err
		}
		container, err := project.Container(c.Context(), args[0], index)
		if err != nil {
			return err
		}
		project.FlushFiles(c.Context())
		defer project.FlushFiles(c.Context())
		lookup := os.LookupEnv
		if model != nil {
			lookup = model.Environment.Resolve
		}
		if o.Env = withValues(o.Env, lookup); detach {
			return project.ExecDetached(c.Context(), container, args[1:], o)
		}
		streams, inTerminal := t.streams(s)
		return inTerminal(func() error { return project.Exec(c.Context(), container, args[1:], o, streams) })
	}
	return c
}

// allowEmptyWords has a verb check only its service: the words of a command may be empty, which cli.Finish refuses.
func allowEmptyWords(verb *cobra.Command) {
	check := verb.Args
	verb.Args = func(c *cobra.Command, args []string) error {
		words := slices.Clone(args)
		for i := 1; i < len(words); i++ {
			words[i] = cmp.Or(words[i], `""`)
		}
		return check(c, words)
	}
}

// withValues gives each variable that has only a name its value here, or leaves it out.
func withValues(variables []string, lookup func(string) (string, bool)) (all []string) {
	for _, variable := range variables {
		if strings.Contains(variable, "=") {
			all = append(all, variable)
		} else if value, set := lookup(variable); set {
			all = append(all, variable+"="+value)
		}
	}
	return all
}

// terminalFlags say which of this process's streams a command gets.
type terminalFlags struct{ interactive, noTTY, tty bool }

func (t *terminalFlags) addFlags(f *pflag.FlagSet) {
	f.BoolVarP(&t.noTTY, "no-tty", "T", false, "give it no terminal, although this is one")
	f.BoolVarP(&t.interactive, "interactive", "i", true, "give it the standard input")
	f.BoolVarP(&t.tty, "tty", "t", true, "")
	f.BoolVar(&t.noTTY, "no-TTY", false, "") // its name until Compose 2.40
	hide(f, "tty", "no-TTY")
}

// streams returns the command's, and a function that has the terminal raw, if there is one, while it calls another.
func (t terminalFlags) streams(s *session) (deploy.Streams, func(func() error) error) {
	streams := deploy.Streams{Stdout: s.Out, Stderr: s.ErrOut}
	if t.interactive {
		streams.Stdin = s.In
	}
	if t.noTTY || !t.tty || !t.interactive || !isTerminal(s.In) || !isTerminal(s.Out) {
		return streams, func(use func() error) error { return use() }
	}
	tty := term.TTY{In: s.In, Out: s.Out, Raw: true}
	streams.Tty, streams.TerminalSizeQueue = true, sizes{tty.MonitorSize(tty.GetSize())}
	return streams, func(use func() error) error { return tty.Safe(use) }
}

// sizes is kubectl's queue of terminal sizes as client-go's.
type sizes struct{ queue term.TerminalSizeQueue }

// Next implements remotecommand.TerminalSizeQueue.
func (s sizes) Next() *remotecommand.TerminalSize {
	if s.queue == nil {
		return nil
	}
	return (*remotecommand.TerminalSize)(s.queue.Next())
}
