package compose

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// printer is a deploy.Reporter that writes as `docker compose --progress plain` does.
type printer struct {
	format string // the value of --progress
	dryRun bool

	mu  sync.Mutex
	out io.Writer
}

func (s *session) report() *printer {
	if s.printer == nil {
		s.printer = &printer{out: s.ErrOut, format: s.progress, dryRun: s.dryRun}
	}
	return s.printer
}

// imageProgress is where the output of pulls and builds goes.
func (s *session) imageProgress(quiet bool) io.Writer {
	if quiet || s.progress == "quiet" || s.progress == "json" {
		return nil
	}
	return s.ErrOut
}

// Progress implements deploy.Reporter.
func (p *printer) Progress(kind, name, status string) {
	switch {
	case p.format == "quiet":
	case p.format == "json":
		text, _ := json.Marshal(struct { // strings always encode
			ID     string `json:"id"`
			Status string `json:"status"`
			DryRun bool   `json:"dry-run,omitempty"`
		}{kind + " " + name, status, p.dryRun})
		p.line(string(text))
	case p.dryRun:
		p.line(fmt.Sprintf("DRY-RUN MODE - %s %s %s", kind, name, status))
	default:
		p.line(fmt.Sprintf(" %s %s %s", kind, name, status))
	}
}

// Finding implements deploy.Reporter.
func (p *printer) Finding(f compose.Finding) {
	if f.Severity > compose.Note {
		p.line("Warning: " + f.String())
	} else if p.format != "quiet" {
		p.line("Note: " + f.String())
	}
}

func (p *printer) line(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintln(p.out, printable.Text(text))
}

func isTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// logPrinter writes the lines of several containers, each behind its name.
type logPrinter struct {
	project                       string
	noColor, noPrefix, timestamps bool

	mu          sync.Mutex
	out, errOut io.Writer
	width       int
	colors      map[string]int
}

func (l *logPrinter) addFlags(f *pflag.FlagSet) {
	f.BoolVar(&l.noColor, "no-color", false, "print the logs without colours")
	f.BoolVar(&l.noPrefix, "no-log-prefix", false, "do not print the container's name before each line")
}

// connect has the lines of a project go to the session's output.
func (l *logPrinter) connect(s *session, project string, o *deploy.LogOptions) {
	l.project, l.out, l.errOut, l.colors = project, s.Out, s.ErrOut, map[string]int{}
	l.noColor = l.noColor || s.ansi == "never" || s.ansi == "auto" && (!isTerminal(s.Out) || os.Getenv("NO_COLOR") != "")
	o.Line = l.line
	o.Begin = func(all []container.Container) {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, c := range all {
			l.prefix(c)
		}
	}
}

func (l *logPrinter) name(c container.Container) string {
	if c.Name == fmt.Sprintf("%s-%s-%d", l.project, c.Service, c.Number) {
		return strings.TrimPrefix(c.Name, l.project+"-")
	}
	return c.Name
}

// prefix also makes room and chooses a colour for a name that is new.
func (l *logPrinter) prefix(c container.Container) string {
	name := l.name(c)
	if l.colors[name] == 0 {
		palette := []int{36, 33, 32, 35, 34, 96, 93, 92, 95, 94}
		l.colors[name], l.width = palette[len(l.colors)%len(palette)], max(l.width, len(name))
	}
	prefix := fmt.Sprintf("%-*s  | ", l.width, name)
	switch {
	case l.noPrefix:
		return ""
	case l.noColor:
		return prefix
	}
	return fmt.Sprintf("\x1b[%dm%s\x1b[0m", l.colors[name], prefix)
}

func (l *logPrinter) line(c container.Container, at time.Time, text string) {
	l.print(l.out, c, at, text)
}

func (l *logPrinter) errLine(c container.Container, at time.Time, text string) {
	l.print(l.errOut, c, at, text)
}

func (l *logPrinter) print(out io.Writer, c container.Container, at time.Time, text string) {
	if l.timestamps && !at.IsZero() {
		text = at.UTC().Format("2006-01-02T15:04:05.000000000Z") + " " + text
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	fmt.Fprintln(out, l.prefix(c)+text)
}

func (l *logPrinter) exited(c container.Container) {
	l.mu.Lock()
	defer l.mu.Unlock()
	again := ""
	if c.State == container.Restarting {
		again = " (restarting)"
	}
	fmt.Fprintf(l.out, "%s exited with code %d%s\n", l.name(c), c.ExitCode, again)
}

func (l *logPrinter) attaching(all []container.Container) {
	var names []string
	for _, c := range all {
		names = append(names, l.name(c))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	fmt.Fprintln(l.out, printable.Text("Attaching to "+strings.Join(names, ", ")))
}
