package rookery

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// readsMessages are the files and folders that may search a message, by the reason for which they may.
var readsMessages = map[string][]string{
	"Kubernetes gives one reason for many causes": {
		"cmd/kubectl/successors.go", "compose/deploy/obstacle.go", "compose/deploy/rehearse.go", "delivery/apply/needs.go",
		"delivery/apply/pods.go", "delivery/apply/yield.go", "peer/status/obstacle.go",
	},
	"Kubernetes' exec protocol passes the runtime's error on as text": {"compose/deploy/exec.go"},
	"Podman, tar, mount, ssh, nft and a Go program that dies only print": {
		"runtime/podman/", "node/plugins.go", "compose/deploy/copy.go", "internal/host/nas/helper.go", "machines/ssh.go",
		"network/firewall.go", "delivery/supervise/relay.go",
	},
	"the libraries for YAML, Compose, Kustomize and JSON Schema have untyped errors": {
		"alert/notify/decode.go", "cmd/kubectl/duplicates.go", "compose/load/", "delivery/render/",
	},
	"it only shortens what is shown": {
		"alert/notify/message.go", "compose/deploy/wait.go", "delivery/fetch/checkout.go", "internal/objects/health/verdict.go",
		"node/register.go", "peer/status/incident.go", "prefetch/prefetch.go",
	},
}

var (
	search  = regexp.MustCompile(`^(strings|bytes)\.(Contains|Index|LastIndex|(Has|Cut)(Pre|Suf)fix|Cut)$|\.(Match|Find\w*)String\w*$`)
	message = regexp.MustCompile(`\.Error\(\)|\.(Message|What|Do|Why|Note|Story|Cause|Detail|Waiting|Waits)\b|\b(message\w*|why|said)\b`)
	phrase  = regexp.MustCompile(`^".*[a-z]{2} [a-z]{2}.*"$`)
)

// A message may be reworded, and may quote anything. This finds a search in what is named like one, or for a phrase.
func TestNothingDecidesByTheWordsOfAMessage(t *testing.T) {
	needed := map[string]bool{}
	each(t, func(path string, file *ast.File) {
		ast.Inspect(file, func(n ast.Node) bool {
			call, is := n.(*ast.CallExpr)
			if !is || strings.Contains(path, "test/") || !searchesMessage(call) {
				return true
			}
			for _, places := range readsMessages {
				if i := slices.IndexFunc(places, func(place string) bool { return strings.HasPrefix(path, place) }); i >= 0 {
					needed[places[i]] = true
					return true
				}
			}
			t.Errorf("%s: %s: decide by a typed reason or a field; if the text is another program's, add the file to readsMessages",
				path, types.ExprString(call))
			return true
		})
	})
	for _, places := range readsMessages {
		for _, place := range places {
			if !needed[place] {
				t.Errorf("%s searches no message: remove it from readsMessages", place)
			}
		}
	}
}

func searchesMessage(call *ast.CallExpr) bool {
	if len(call.Args) == 0 || !search.MatchString(types.ExprString(call.Fun)) {
		return false
	}
	return message.MatchString(types.ExprString(call.Args[0])) || phrase.MatchString(types.ExprString(call.Args[len(call.Args)-1]))
}
