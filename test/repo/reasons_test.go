package repo

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// readsMessages are the files and folders that may search a message, by the reason for which they may.
var readsMessages = map[string][]string{
	"Kubernetes gives one reason for many causes": {
		"cmd/kubectl/successors.go", "api/container/statustext.go", "apps/compose/deploy/rehearse.go", "apps/delivery/apply/needs.go",
		"apps/delivery/apply/pods.go", "apps/delivery/apply/yield.go", "admin/status/obstacle.go",
	},
	"Kubernetes' exec protocol passes the runtime's error on as text":      {"apps/compose/deploy/exec.go", "api/podoptions/exec.go"},
	"the last release stores the restores that hold a Source only as text": {"peer/routes/storage/holders.go"},
	"Podman, tar, mount, ssh, nft and a Go program that dies only print": {
		"runtime/podman/", "node/plugins.go", "apps/compose/deploy/copy.go", "volume/nas/helper.go", "admin/machines/ssh.go",
		"network/firewall.go", "network/firewalldzones.go", "apps/delivery/supervise/relay.go",
	},
	"Go's runtime tells the state of a goroutine only in its stack trace": {"internal/testing/bubble/stall.go"},
	"the libraries for YAML, Compose, Kustomize and JSON Schema have untyped errors": {
		"admin/alert/notify/decode.go", "cmd/kubectl/duplicates.go", "apps/compose/load/", "apps/delivery/render/", "apps/delivery/document/document.go",
	},
	"it is a user's argument or file, and no message": {
		"cmd/rookery/volumesrestore.go", "network/ingress/annotations/snippets.go", "volume/folders/lag.go",
	},
	"it only shortens or rewords what is shown": {
		"admin/alert/notify/message.go", "apps/compose/deploy/wait.go", "apps/delivery/fetch/checkout.go", "api/health/verdict.go",
		"node/register.go", "admin/status/incident.go", "apps/prefetch/prefetch.go", "cmd/rookery/configload.go",
		"apps/delivery/apply/errors.go", "apps/delivery/plan/failures.go", "cmd/rookery/configstored.go",
	},
}

// readsOwnWords are the files that may search for a phrase that Rookery writes too, with the reason.
var readsOwnWords = map[string]string{
	"admin/status/obstacle.go":          "the node repeats the kubelet's standard messages",
	"apps/delivery/render/kustomize.go": "Kustomize has the same words",
}

var (
	textSearch   = regexp.MustCompile(`^(strings|bytes)\.(Contains|Index|LastIndex|(Has|Cut)(Pre|Suf)fix|Cut)$`)
	regexpSearch = regexp.MustCompile(`\.(Match|Find\w*|ReplaceAll\w*)String\w*$`)
	message      = regexp.MustCompile(
		`\.Error\(\)|\.(Message|What|Do|Why|Note|Story|Cause|Detail|Waiting|Waits|Hold)\b|\b(message\w*|what|why|said)\b`)
	phrase     = regexp.MustCompile(`[a-z]{2} [a-z]{2}`)
	longPhrase = regexp.MustCompile(`[a-z]{2,}( [a-z]+){2,}`)
)

// A message may be reworded, and may quote anything. This finds a search in what is named like one, or for a phrase.
func TestNothingDecidesByTheWordsOfAMessage(t *testing.T) {
	w, needed := wording{named: map[string]string{}}, map[string]bool{}
	each(t, w.read)
	places := slices.Concat(slices.Collect(maps.Values(readsMessages))...)
	for _, s := range w.messageSearches() {
		i := slices.IndexFunc(places, func(place string) bool { return strings.HasPrefix(s.path, place) })
		if i < 0 {
			t.Errorf("%s: %s is searched for %s: decide by a typed reason or a field; if the text is another program's, "+
				"add the file to readsMessages", s.path, s.text, s.pattern)
			continue
		}
		if needed[places[i]] = true; w.writes(s.pattern) && readsOwnWords[s.path] == "" {
			t.Errorf("%s: %s is in one of our own errors: decide by its type", s.path, s.pattern)
		}
	}
	for _, place := range places {
		if !needed[place] {
			t.Errorf("%s searches no message: remove it from readsMessages", place)
		}
	}
}

func TestSearchesInMessagesAreFound(t *testing.T) {
	for code, want := range map[string]struct{ found, own bool }{
		`strings.HasPrefix(name, "pvc-")`:                                          {},
		`strings.Contains(err.Error(), "denied")`:                                  {found: true},
		`const held = "is being restored"; strings.CutPrefix(s, held)`:             {found: true},
		`re := regexp.MustCompile("pod .*"); re.ReplaceAllStringFunc(what, hide)`:  {found: true},
		`var re = regexp.MustCompile("exec in container (.*)"); re.MatchString(s)`: {found: true, own: true},
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", `package p; func f() { fmt.Errorf("exec in container %s"); `+code+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		w := wording{named: map[string]string{}}
		w.read("p/p.go", file)
		if got := w.messageSearches(); (len(got) == 1) != want.found || want.found && w.writes(got[0].pattern) != want.own {
			t.Errorf("%s: got %v, want %+v", code, got, want)
		}
	}
}

// wording is what the source says in errors, and what it searches for. All strings are Go expressions.
type wording struct {
	errors   []string
	searches []search
	named    map[string]string // the values of declared constants and variables, by DIRECTORY.NAME
}

type search struct{ path, text, pattern string }

func (w *wording) read(path string, file *ast.File) {
	if strings.Contains(path, "test/") {
		return
	}
	for node := range ast.Preorder(file) {
		if spec, is := node.(*ast.ValueSpec); is {
			for i, value := range spec.Values {
				w.named[filepath.Dir(path)+"."+spec.Names[i].Name] = types.ExprString(value)
			}
		}
		call, is := node.(*ast.CallExpr)
		if !is || len(call.Args) == 0 {
			continue
		}
		switch name, first := types.ExprString(call.Fun), types.ExprString(call.Args[0]); {
		case name == "fmt.Errorf" || name == "errors.New":
			w.errors = append(w.errors, first)
		case textSearch.MatchString(name):
			w.searches = append(w.searches, search{path, first, types.ExprString(call.Args[len(call.Args)-1])})
		case regexpSearch.MatchString(name):
			w.searches = append(w.searches, search{path, first, regexpSearch.ReplaceAllString(name, "")})
		}
	}
}

// messageSearches returns the searches in messages, with values in place of their patterns' names.
func (w *wording) messageSearches() (found []search) {
	for _, s := range w.searches {
		s.pattern = cmp.Or(w.named[filepath.Dir(s.path)+"."+s.pattern], w.named[s.pattern], s.pattern)
		if message.MatchString(s.text) || phrase.MatchString(s.pattern) {
			found = append(found, s)
		}
	}
	return found
}

// writes tells whether a pattern has a phrase of three words or more that an error has too.
func (w *wording) writes(pattern string) bool {
	return slices.ContainsFunc(longPhrase.FindAllString(pattern, -1), func(words string) bool {
		return slices.ContainsFunc(w.errors, func(text string) bool { return strings.Contains(text, words) })
	})
}
