package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/kubectlargs"
)

// noCluster makes this a machine without a peer and without a kubeconfig, and returns its empty data directory.
func noCluster(t *testing.T) string {
	dir := t.TempDir()
	for name, text := range map[string]string{"config.yaml": "data-dir: " + dir + "\n", "empty": ""} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv(envPrefix+"CONFIG", filepath.Join(dir, "config.yaml"))
	t.Setenv("KUBECONFIG", filepath.Join(dir, "empty")) // or ~/.kube/config would be read
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	t.Setenv("KUBERNETES_MASTER", "")
	t.Setenv("PATH", dir)
	t.Cleanup(func() { target = &clusterFlags{} })
	return dir
}

var errRan = errors.New("the command has run")

// parse takes a command line as far as to the work of its command, which is errRan, or to its help.
func parse(t *testing.T, args ...string) (out string, c *cobra.Command, err error) {
	root := rootCommand()
	var text strings.Builder
	root.SetOut(&text)
	root.SetErr(&text)
	for each := range cli.All(root) {
		each.PreRunE = nil
		each.RunE = func(ran *cobra.Command, _ []string) error { c = ran; return errRan }
	}
	err = dispatch(t.Context(), root, args)
	return text.String(), c, err
}

// acts are the commands that have no -o json|yaml, because they do something, or print a file of another format.
// A new command has the flag or a place here.
func acts() []string {
	return strings.Split("up,init,join,down,reset,recover,upgrade,bundle,report,kubeconfig,console,lan-ca,completion,man,"+
		"users add,users password,users grant,users revoke,users remove,sessions revoke,"+
		"help,kubectl,token revoke,peers add,peers remove,net use,rotate secrets,rotate ca,rotate lan-ca,rotate gossip,"+
		"volumes move,volumes export,volumes import,volumes mount,volumes promote,volumes restore,volumes discard,"+
		"volumes synchronous,"+
		"pools add,pools rename,pools remove,operations wait,operations cancel,bundle apply,bundle keygen,bundle trust,bundle distrust,"+
		"backup save,backup restore,backup promote,backup keys,settings set,settings unset,docker-env", ",")
}

// TestTree holds every command to the rules in the doc comment of package cli.
func TestTree(t *testing.T) {
	noCluster(t)
	for c := range cli.All(rootCommand()) {
		path := strings.Fields(c.CommandPath())[1:]
		t.Run(c.CommandPath(), func(t *testing.T) {
			checkHelp(t, c)
			checkExamples(t, c)
			if c.Name() == kubectlVerb || c.Name() == composeVerb || isDeliveryVerb(c.Name()) { // the carried program reads its arguments
				return
			}
			checkMistakes(t, c, path)
			checkFlags(t, c)
			checkReports(t, c, path)
		})
	}
}

func checkHelp(t *testing.T, c *cobra.Command) {
	if c.Short == "" || len(c.Short) > 80 || strings.HasSuffix(c.Short, ".") {
		t.Errorf("Short is %q: it has 1 to 80 columns and no full stop", c.Short)
	}
	help := cli.Help(c, 100)
	if !strings.HasPrefix(help, c.Short+".\n\nExamples:\n") {
		t.Error("its help does not begin with examples")
	}
	for _, line := range strings.Split(help, "\n") {
		if utf8.RuneCountInString(line) > 100 {
			t.Errorf("a line of its help is wider than 100 columns: %s", line)
		}
	}
	if c.HasParent() && !c.Parent().HasParent() && c.GroupID == "" {
		t.Error("it is in no group of the root's help")
	}
	for _, group := range cli.FlagGroups(c) {
		if group.Title == "Flags" && len(group.Flags) > 16 { // one is --config
			t.Errorf("%d flags are in no group", len(group.Flags))
		}
	}
}

// checkExamples parses each, with its values and the number of its arguments.
func checkExamples(t *testing.T, c *cobra.Command) {
	defer os.Setenv(envPrefix+"CONFIG", os.Getenv(envPrefix+"CONFIG")) // an example may have --config
	shown := false
	for _, args := range commandsIn(c.Example) {
		if at := kubectlargs.VerbAt(args, ourVerbs(c.Root())); at >= 0 && isKubectls(args[at]) {
			shown = shown || args[at] == c.Name()
			continue
		}
		_, ran, err := parse(t, args...)
		if !errors.Is(err, errRan) {
			t.Errorf("the example %q: %v", args, err)
			continue
		}
		shown = shown || strings.HasPrefix(ran.CommandPath()+" ", c.CommandPath()+" ")
	}
	if !shown {
		t.Error("no example calls it")
	}
}

func checkMistakes(t *testing.T, c *cobra.Command, path []string) {
	refused := func(says string, args ...string) {
		t.Helper()
		if out, _, err := parse(t, slices.Concat(path, args)...); err == nil || errors.Is(err, errRan) || out != "" ||
			!strings.Contains(err.Error(), says) {
			t.Errorf("with %q: %v, want an error with %q; it printed %q", args, err, says, out)
		}
	}
	if out, _, err := parse(t, append(slices.Clone(path), "--help")...); err != nil || out != cli.Help(c, 100) {
		t.Errorf("--help: %v\n%s", err, out)
	}
	refused("did you mean --config?", "--confgi")
	var settings pflag.FlagSet
	new(config).flags(&settings)
	c.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if s := settings.Lookup(f.Name); s != nil && s.Usage == f.Usage || cli.GroupOf(f) == cli.ClusterGroup {
			return
		}
		refused("--"+f.Name+" is empty", "--"+f.Name+"=")
		if f.Value.Type() == "string" {
			refused("takes one value", "--"+f.Name+"=a", "--"+f.Name+"=b")
		}
	})
	switch {
	case !cli.TakesArguments(c):
		refused(`"stray"`, "stray")
	case !strings.Contains(c.Use, "..."):
		refused("", slices.Repeat([]string{"stray"}, len(strings.Fields(c.Use))+1)...)
	}
	if cli.TakesArguments(c) { // `net chek` may be a Service
		return
	}
	for _, verb := range cli.Verbs(c) {
		typo, says := verb+verb[len(verb)-1:], `did you mean "`+verb+`"?`
		refused(says, typo)
		refused(says, typo, "--help")
		refused(says, typo, "--its-flag", "argument")
	}
}

func checkFlags(t *testing.T, c *cobra.Command) {
	needs := []string{"config"}
	if !cli.IsLocal(c) {
		needs = append(needs, "kubeconfig", "context", "server", "token", "as")
	}
	if strings.Contains(c.Use, "NAMESPACE/") || strings.Contains(c.Use, "CLAIM") {
		needs = append(needs, "namespace")
		if !strings.Contains(c.Use, "[NAMESPACE/]") {
			t.Errorf("%q does not take [NAMESPACE/]NAME", c.Use)
		}
	}
	for _, name := range needs {
		if c.Flag(name) == nil {
			t.Errorf("it has no --%s", name)
		}
	}
	short := map[string]string{"namespace": "n", "all-namespaces": "A", "output": "o", "yes": "y"}
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if letter, ok := short[f.Name]; ok && c.Flags().ShorthandLookup(letter) != f {
			t.Errorf("--%s is not -%s", f.Name, letter)
		}
		if f.Value.Type() == "duration" {
			if err := f.Value.Set("1d12h"); err != nil {
				t.Errorf("--%s takes no days: %v", f.Name, err)
			}
		}
	})
}

func checkReports(t *testing.T, c *cobra.Command, path []string) {
	name := strings.Join(path, " ")
	holdsOthers := c.HasSubCommands() && cli.IsLocal(c)
	if f := c.Flag("output"); !holdsOthers && !slices.Contains(acts(), name) {
		if f == nil || f.Value.Type() != "format" {
			t.Error("it has no -o json|yaml; if it reports nothing, add it to acts")
		}
	}
	lists := []string{"peers", "token", "image", "problems", "alerts", "crashes", "volumes", "volumes kept", "pools", "backup"}
	if slices.Contains(lists, name) {
		if list, _, err := c.Find([]string{"ls"}); err != nil || list.Name() != "list" {
			t.Error("it has no list and ls")
		}
	}
	namespaced := []string{"usage", "crashes", "volumes", "volumes kept"}
	if slices.Contains(namespaced, strings.TrimSuffix(name, " list")) {
		if c.Flag("namespace") == nil || c.Flag("all-namespaces") == nil {
			t.Error("it lists namespaced objects without -n and -A")
		}
	}
}

func isKubectls(verb string) bool {
	return verb == kubectlVerb || verb == composeVerb || isDeliveryVerb(verb) || slices.Contains(kubectlargs.Verbs(), verb)
}

func TestNoVerbHidesOneOfKubectl(t *testing.T) {
	for _, verb := range ourVerbs(rootCommand()) {
		if slices.Contains(kubectlargs.Verbs(), verb) {
			t.Errorf("%s is kubectl's", verb)
		}
	}
}
