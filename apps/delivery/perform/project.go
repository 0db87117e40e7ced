package perform

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/apps/delivery/client"
	"github.com/rundigitalplatform/rookery/apps/delivery/errand"
)

// startTime is how long an errand waits for containers. They go on starting without it.
const startTime = 2 * time.Minute

// project is one errand for the Compose project of a namespace.
type project struct {
	report
	config         *rest.Config
	namespace, dir string
	name           string // known once it is opened
	directory      string // stays in the record, if it is set
}

func (p *project) do(ctx context.Context, e errand.Errand) (outcome errand.Outcome, err error) {
	record, err := p.record(ctx)
	if err == nil && e.Verb != errand.Restart && e.Verb != errand.Start {
		err = p.checkSource(ctx, record)
	}
	if err != nil {
		return outcome, err
	}
	if e.Verb == errand.Update || e.Project.Base != "" && record.Labels[workloads.SourceLabel] == "" {
		p.directory = record.Data["directory"] // the files are still those of that directory
	}
	switch name := record.Data["project"]; e.Verb {
	case errand.Preview, errand.Up:
		outcome, err = p.edit(ctx, name, e.Project, e.Verb == errand.Preview)
	case errand.Update:
		outcome, err = p.update(ctx, name)
	default:
		outcome.Starts, err = p.act(ctx, name, e.Verb, e.Order)
	}
	if refused, is := errors.AsType[*deploy.RefusedError](err); is {
		for _, f := range refused.Findings {
			p.Finding(f)
		}
	} else if late, is := errors.AsType[*deploy.NotStartedError](err); is {
		// The user has no directory in which the command would find the project.
		outcome.NotStarted = strings.ReplaceAll(late.Error(), "`rookery compose logs", "`rookery compose -p "+p.name+" logs")
	} else if err != nil {
		return outcome, err
	}
	outcome.Findings = p.findings(p.dir)
	return outcome, nil
}

// record is empty if the namespace has no project.
func (p *project) record(ctx context.Context) (*corev1.ConfigMap, error) {
	api, err := corev1client.NewForConfig(p.config)
	if err != nil {
		return nil, err
	}
	record, err := api.ConfigMaps(p.namespace).Get(ctx, deploy.RecordName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return &corev1.ConfigMap{}, nil
	}
	return record, err
}

// checkSource fails for a project that a Source keeps in line with its files, which would take the change back.
func (p *project) checkSource(ctx context.Context, record *corev1.ConfigMap) error {
	owner := record.Labels[workloads.SourceLabel]
	if owner == "" {
		return nil
	}
	sources, err := client.New(p.config)
	if err != nil {
		return err
	}
	namespace, _, _ := strings.Cut(owner, ".")
	all, err := sources.List(ctx, namespace)
	if apierrors.IsForbidden(err) || slices.ContainsFunc(all, func(s *delivery.Source) bool { return s.Owner() == owner }) {
		return fmt.Errorf("this project follows the %s, which would take the change back: change the Source's files, or "+
			"remove the Source first", cmp.Or(record.Data["directory"], "Source "+owner))
	}
	return err
}

// open leaves it to the daemon whether the peers may be asked: it refuses that to all but administrators.
func (p *project) open(ctx context.Context, name string, dryRun bool) (*deploy.Project, error) {
	p.name = name
	return deploy.Client{Config: p.config, DryRun: dryRun, Report: p, Unattended: &deploy.Unattended{
		Origin: cmp.Or(p.directory, compose.ConsoleOrigin),
		Admin:  &facts.Client{Base: p.config.Host, HTTP: &http.Client{Transport: p.config.Transport}},
		Login:  func(string) ([]byte, error) { return nil, nil },

		LoginAdvice: "deploy it with `rookery compose up` from a machine that has a login: the console sends none",
	}}.Open(ctx, name)
}

func (p *project) edit(ctx context.Context, name string, request errand.Project, dryRun bool) (none errand.Outcome, _ error) {
	model, err := p.load(ctx, name, request.Files)
	if err != nil {
		return none, err
	}
	opened, err := p.open(ctx, model.Name, dryRun)
	if err != nil {
		return none, err
	}
	edit := deploy.Edit{Model: model, Files: request.Files, Base: request.Base}
	if !dryRun {
		return none, opened.Apply(ctx, edit, deploy.Wait{Timeout: startTime})
	}
	effects, err := opened.Preview(ctx, edit)
	return errand.Outcome{Changes: changesOf(effects.Differences), Starts: effects.Starts, Recreates: effects.Recreates}, err
}

// update pulls the images of the stored files, and applies those.
func (p *project) update(ctx context.Context, name string) (outcome errand.Outcome, _ error) {
	opened, err := p.openRecorded(ctx, name)
	if err != nil {
		return outcome, err
	}
	edit, err := opened.Stored(ctx)
	if err != nil {
		return outcome, err
	}
	if edit.Model, err = p.load(ctx, name, edit.Files); err != nil {
		return outcome, err
	}
	var pulls strings.Builder
	differences, err := opened.Update(ctx, edit, &pulls, deploy.Wait{Timeout: startTime})
	return errand.Outcome{Changes: changesOf(differences), Pulls: pulls.String()}, err
}

// openRecorded opens the project that the namespace's record names.
func (p *project) openRecorded(ctx context.Context, name string) (*deploy.Project, error) {
	if name == "" {
		return nil, fmt.Errorf("the namespace %s has no Compose project", p.namespace)
	}
	opened, err := p.open(ctx, name, false)
	if err == nil && opened.Namespace != p.namespace {
		err = fmt.Errorf("the ConfigMap %s/%s names the project of another namespace: correct it", p.namespace, deploy.RecordName)
	}
	return opened, err
}

// act carries out a verb that needs no files. A dry run returns the services that the verb would start.
func (p *project) act(ctx context.Context, name, verb string, order errand.Order) (starts []string, _ error) {
	opened, err := p.openRecorded(ctx, name)
	if err == nil && len(order.Services) > 0 {
		err = checkServices(ctx, opened, order.Services)
	}
	if err != nil {
		return nil, err
	}
	scope := deploy.Scope{Named: order.Services}
	if order.DryRun {
		return opened.WouldStart(ctx, scope, podoptions.Verb(verb))
	}
	switch verb {
	case errand.Down:
		return nil, opened.Down(ctx, deploy.DownOptions{})
	case errand.Delete:
		return nil, opened.Delete(ctx)
	case errand.Start:
		return nil, opened.Start(ctx, scope, deploy.Wait{Timeout: startTime})
	case errand.Stop:
		return nil, opened.Stop(ctx, order.Services, nil)
	case errand.Restart:
		ctx, cancel := context.WithTimeout(ctx, 5*startTime) // services restart one after the other
		defer cancel()
		return nil, opened.Restart(ctx, scope, false, nil)
	}
	return nil, fmt.Errorf("a Compose project has no verb %q", verb)
}

func checkServices(ctx context.Context, p *deploy.Project, names []string) error {
	existing, err := p.Services(ctx)
	for _, name := range names {
		if err == nil && !slices.Contains(existing, name) {
			err = fmt.Errorf("the project %s has no service %q: choose from %s", p.Name, name, strings.Join(existing, ", "))
		}
	}
	return err
}
