package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/outdated"
)

func (p *Project) progress(kind, name, status string) { p.client.Report.Progress(kind, name, status) }

func (p *Project) tell(f compose.Finding) {
	if _, again := p.told.LoadOrStore(f, true); !again {
		p.client.Report.Finding(f)
	}
}

func (p *Project) note(path, format string, args ...any) {
	p.tell(compose.Finding{Severity: compose.Note, Path: path, Message: fmt.Sprintf(format, args...)})
}

func (p *Project) warn(path, format string, args ...any) {
	p.tell(compose.Finding{Severity: compose.Warning, Path: path, Message: fmt.Sprintf(format, args...)})
}

// subjectKey is the key of a context's value that names the object of a request, for the API's warnings.
type subjectKey struct{}

// apiWarnings reports the warnings in the API's answers.
type apiWarnings struct{ project *Project }

// HandleWarningHeaderWithContext implements [rest.WarningHandlerWithContext].
func (w apiWarnings) HandleWarningHeaderWithContext(ctx context.Context, _ int, agent, text string) {
	if agent == outdated.Agent {
		if !w.project.stale.Swap(true) {
			w.project.warn("", "%s", text)
		}
	} else if subject, ok := ctx.Value(subjectKey{}).(string); ok && text != "" {
		w.project.warn(subject, "%s", strings.ReplaceAll(text, standIn, w.project.Namespace))
	}
}

// RefusedError has all the reasons for which a project was not applied. Nothing of it was changed.
type RefusedError struct{ Findings []compose.Finding }

func (e *RefusedError) Error() string {
	lines := []string{"the project was refused, and nothing was changed:"}
	for _, f := range e.Findings {
		lines = append(lines, "  "+f.String())
	}
	return strings.Join(lines, "\n")
}

// refused is a [*RefusedError], or nil if there are no findings.
func refused(findings []compose.Finding) error {
	if len(findings) == 0 {
		return nil
	}
	return &RefusedError{Findings: findings}
}

func refusal(path, format string, args ...any) compose.Finding {
	return compose.Finding{Severity: compose.Refusal, Path: path, Message: fmt.Sprintf(format, args...)}
}

func isRefusal(f compose.Finding) bool { return f.Severity == compose.Refusal }

func isNote(f compose.Finding) bool { return f.Severity == compose.Note }

func isAbout(f compose.Finding, services []string) bool {
	return slices.ContainsFunc(services, func(s string) bool { return strings.HasPrefix(f.Path+".", servicePath(s)+".") })
}

// findings returns those of the survey and the plan that concern these services.
func (u *upgrade) findings(services []string) []compose.Finding {
	present := slices.Concat(services, servicesOf(unitsOf(u.before.workloads)))
	return filter(slices.Concat(u.survey.Findings, u.plan.Findings), func(f compose.Finding) bool {
		return concerns(f, u.model, services, present)
	})
}

// concerns reports whether a finding matters to a command that acts on some services. present are those services, and
// the ones that already have containers.
func concerns(f compose.Finding, model *types.Project, services, present []string) bool {
	if f.Against != "" {
		return isAbout(f, services) && slices.Contains(present, f.Against) || isAbout(f, present) && slices.Contains(services, f.Against)
	}
	return isAbout(f, services) || !isAbout(f, model.ServiceNames()) && !isAboutOthersFile(f, model, services)
}

// isAboutOthersFile tells whether a finding is about a secret or config that only other services than these mount.
func isAboutOthersFile(f compose.Finding, model *types.Project, services []string) (others bool) {
	for name, s := range model.Services {
		about := func(section, source string) bool { return strings.HasPrefix(f.Path+".", section+"."+source+".") }
		if slices.ContainsFunc(s.Secrets, func(use types.ServiceSecretConfig) bool { return about("secrets", use.Source) }) ||
			slices.ContainsFunc(s.Configs, func(use types.ServiceConfigObjConfig) bool { return about("configs", use.Source) }) {
			if others = true; slices.Contains(services, name) {
				return false
			}
		}
	}
	return others
}

// judge reports notes and warnings, and returns the refusals.
func (p *Project) judge(findings []compose.Finding) error {
	findings = merged(findings)
	for _, f := range findings {
		if !isRefusal(f) {
			p.tell(f)
		}
	}
	return refused(filter(findings, isRefusal))
}

// tellNotes leaves out those of services that stay as they are, so that a usual `up` is quiet.
func (u *upgrade) tellNotes() {
	var changed []string
	for _, c := range filter(u.changes, func(c *change) bool { return c.newPods }) {
		changed = append(changed, c.planned.serviceNames()...)
	}
	for _, f := range merged(filter(u.notes, func(f compose.Finding) bool {
		return isAbout(f, changed) || len(changed) > 0 && !isAbout(f, u.model.ServiceNames())
	})) {
		u.tell(f)
	}
}

// merged makes one finding of those that say the same of several keys.
func merged(findings []compose.Finding) (all []compose.Finding) {
	for _, f := range findings {
		i := slices.IndexFunc(all, func(other compose.Finding) bool {
			return other.Severity == f.Severity && other.Message == f.Message
		})
		if i < 0 {
			all = append(all, f)
		} else if !slices.Contains(strings.Split(all[i].Path, ", "), f.Path) {
			all[i].Path += ", " + f.Path
		}
	}
	return all
}
