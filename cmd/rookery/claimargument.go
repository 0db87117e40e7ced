package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/control/checkpoint/restorepoint"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// claimNames is the paragraph on [resolver] in the help.
const claimNames = `
A claim can be named as its Compose file does: ./data, a volume's name, or a service with
one volume. Outside of the project's directory, put PROJECT/ before that: wiki/./data.`

// resolver finds the claim that an argument names. All verbs use it.
type resolver struct {
	command *cobra.Command
	// list returns the claims of a namespace. If it fails, an argument is taken for a claim's name: a role may allow
	// a verb and no list, and else the verb's own request says what is wrong.
	list func(ctx context.Context, namespace string) ([]alias.Claim, error)
}

// claimArgument is for a verb about all of a claim that exists.
func claimArgument(c *cobra.Command, arg string) (namespace, name string, err error) {
	return resolver{c, liveClaims}.whole(arg)
}

// whole says so if the argument is only a part of the claim.
func (r resolver) whole(arg string) (namespace, name string, err error) {
	m, err := r.resolve(arg)
	switch {
	case err == nil && r.flag() != "" && m.Namespace != r.flag():
		err = fmt.Errorf("%s is in %s, which belongs to another project: leave out -n", printable.Line(arg), shownKey(m.Key()))
	case err != nil || m.Path == "":
	case isPath(arg) || m.Folder != "" || alias.IsPath(m.Source):
		fmt.Fprintf(r.command.ErrOrStderr(), "%s is a part of %s: this is about all of that.\n", printable.Line(arg), shownKey(m.Key()))
	default: // it may be a mistyped NAMESPACE/NAME
		err = fmt.Errorf("%q is not a claim, but a path in %s: name that", arg, shownKey(m.Key()))
	}
	return m.Namespace, m.Name, err
}

// isPath tells an argument that is a path of this machine, such as ./data, or data/ as a shell completes it.
func isPath(arg string) bool {
	return alias.IsPath(arg) || strings.Index(arg, "/") == len(arg)-1 && arg != ""
}

func (r resolver) resolve(arg string) (none alias.Match, _ error) {
	if isPath(arg) {
		return r.path(arg)
	}
	m, err := r.name(arg)
	if first, _, _ := strings.Cut(arg, "/"); errors.As(err, new(unknownClaim)) {
		if _, missing := os.Lstat(first); missing == nil {
			if inFolder, unknown := r.path(arg); unknown == nil {
				return inFolder, nil
			}
		}
	}
	return m, err
}

func (r resolver) flag() string { return r.command.Flag("namespace").Value.String() }

// name resolves [PROJECT/]NAME[/PATH]. Without a project, the context's namespace goes before the working directory's.
func (r resolver) name(arg string) (none alias.Match, _ error) {
	first, ref, qualified := strings.Cut(arg, "/")
	project, flag := alias.Namespace(first), r.flag()
	switch {
	case arg == "":
		return none, errors.New(`"" is not a claim: write PROJECT/NAME, as "rookery volumes" lists it`)
	case qualified && namesKind(first, "claim") && (flag != "" || lacksNamespace(r.command, first)):
		return r.in(cmp.Or(flag, contextNamespace()), ref)
	case qualified && (flag == "" || flag == project):
		m, err := r.in(project, ref)
		if errors.As(err, new(unknownClaim)) && lacksNamespace(r.command, project) {
			if inVolume, unknown := r.bare(arg); unknown == nil {
				return inVolume, nil
			}
		}
		return m, err
	case qualified:
		if m, err := r.in(flag, arg); err == nil {
			return m, nil
		}
		return none, fmt.Errorf("claim %s is not in namespace %s: write its name alone, or leave out -n", arg, flag)
	}
	return r.bare(arg)
}

// bare resolves what does not begin with its project.
func (r resolver) bare(ref string) (alias.Match, error) {
	m, err := r.in(cmp.Or(r.flag(), contextNamespace()), ref)
	if r.flag() != "" || !errors.As(err, new(unknownClaim)) {
		return m, err
	}
	for i, letter := range ref { // Docker's name for a volume is PROJECT_NAME
		if letter == '_' && i > 0 {
			if m, unknown := r.in(alias.Namespace(ref[:i]), ref); unknown == nil && m.Source != "" {
				return m, nil
			}
		}
	}
	if dir := projectDirectory(); dir != "" {
		namespace, unread := projectNamespace(r.command.Context(), dir)
		if unread != nil {
			return m, errors.Join(err, unread)
		}
		return r.in(namespace, ref)
	}
	return m, err
}

// unknownClaim is that a namespace has nothing of that name.
type unknownClaim struct{ error }

// in resolves the first of some spellings that a namespace knows.
func (r resolver) in(namespace string, refs ...string) (none alias.Match, _ error) {
	if m, is, err := borrowedPath(r.command.Context(), namespace, refs); is || err != nil {
		return m, err
	}
	all, err := r.list(r.command.Context(), namespace)
	if err != nil && !alias.IsPath(refs[0]) && !strings.Contains(refs[0], "/") {
		return alias.Match{Claim: alias.Claim{Namespace: namespace, Name: refs[0]}}, nil
	} else if err != nil {
		return none, fmt.Errorf("%q is not a claim's name, and those of %s cannot be listed: %w", refs[0], namespace, err)
	}
	return chooseClaim(all, namespace, refs...)
}

// chooseClaim lists the candidates in its error.
func chooseClaim(all []alias.Claim, namespace string, refs ...string) (none alias.Match, _ error) {
	aliases, candidates := alias.NewSet(all), ""
	offer := func(c alias.Claim) {
		if candidates += "\n  " + aliases.Name(c.Key()); len(c.Services) > 0 {
			candidates += " (" + printable.Line(strings.Join(c.Services, ", ")) + ")"
		}
	}
	for _, ref := range refs {
		found := alias.Resolve(all, ref)
		if len(found) == 1 {
			return found[0], nil
		}
		for _, m := range found {
			offer(m.Claim)
		}
		if len(found) > 1 {
			return none, fmt.Errorf("%q may be several volumes of %s. Name one of them:%s", ref, namespace, candidates)
		}
	}
	for _, c := range all {
		offer(c)
	}
	if len(all) == 0 {
		return none, unknownClaim{fmt.Errorf("%s has no claim %q, nor any other: write PROJECT/NAME, as `rookery volumes` lists it",
			namespace, refs[0])}
	}
	return none, unknownClaim{fmt.Errorf("%s has no claim %q. It has:%s", namespace, refs[0], candidates)}
}

// liveClaims lists the claims that exist, of all namespaces for "".
func liveClaims(ctx context.Context, namespace string) (all []alias.Claim, _ error) {
	api, err := dialAPI()
	if err != nil {
		return nil, err
	}
	list, err := api.CoreV1().PersistentVolumeClaims(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	// Who may not list workloads names no services. A stopped service has only its Deployment, and a Job's only a pod.
	services, ofProjects := map[string][]string{}, metav1.ListOptions{LabelSelector: compose.ProjectLabel, ResourceVersion: "0"}
	if pods, err := api.CoreV1().Pods(namespace).List(ctx, ofProjects); err == nil {
		for _, pod := range pods.Items {
			addServices(services, pod.Namespace, pod.Spec)
		}
	}
	if deployments, err := api.AppsV1().Deployments(namespace).List(ctx, ofProjects); err == nil {
		for _, d := range deployments.Items {
			addServices(services, d.Namespace, d.Spec.Template.Spec)
		}
	}
	for i := range list.Items {
		all = append(all, withServices(alias.Of(&list.Items[i]), services))
	}
	return all, nil
}

func withServices(c alias.Claim, services map[string][]string) alias.Claim {
	c.Services = slices.Compact(slices.Sorted(slices.Values(services[c.Key()])))
	return c
}

// addServices notes the containers of a project's pod, which have the names of its services, by the claims that they mount.
func addServices(services map[string][]string, namespace string, pod v1.PodSpec) {
	for _, v := range pod.Volumes {
		for _, c := range pod.Containers {
			if ref := claimref.Named(&v); ref != "" && slices.ContainsFunc(c.VolumeMounts, func(m v1.VolumeMount) bool { return m.Name == v.Name }) {
				key := claimref.Key(ref, namespace)
				services[key] = append(services[key], c.Name)
			}
		}
	}
}

// pointArgument is for a verb about earlier data, which a deleted claim has too. To list these asks all peers.
func pointArgument(c *cobra.Command, arg string) (alias.Match, error) {
	m, err := resolver{c, liveClaims}.resolve(arg)
	if !errors.As(err, new(unknownClaim)) {
		return m, err
	}
	return resolver{c, func(ctx context.Context, namespace string) ([]alias.Claim, error) {
		var points restorepoint.List
		all, err := liveClaims(ctx, namespace)
		if err == nil && callPeer(ctx, http.MethodGet, inNamespace(namespace, "restore-points"), nil, &points) != nil {
			return all, nil // there is no such namespace, or the first answer stands
		}
		for _, p := range points.Items {
			for _, name := range p.Claims {
				if !slices.ContainsFunc(all, func(c alias.Claim) bool { return c.Name == name }) {
					all = append(all, alias.Claim{Namespace: namespace, Name: name, Source: strings.TrimPrefix(p.Aliases[name], namespace+"/")})
				}
			}
		}
		return all, err
	}}.resolve(arg)
}
