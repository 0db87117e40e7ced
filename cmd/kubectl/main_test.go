package main

import (
	"slices"
	"strings"
	"testing"

	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli/clitest"
	"github.com/rundigitalplatform/rookery/cmd/internal/kubectlargs"
)

func TestCommandsOfMessagesExist(t *testing.T) {
	root := newKubectl(nil, genericiooptions.NewTestIOStreamsDiscard())
	for _, c := range slices.Clone(root.Commands()) {
		if !slices.Contains(kubectlargs.Verbs(), c.Name()) { // rookery has its own
			root.RemoveCommand(c)
		}
	}
	exists := clitest.Exists(root)
	clitest.Quoted(t, "../..", exists)
	for _, wrong := range []string{"-n X rollout redo X", "delete pod X --now-please", "patch pvc X -Q"} {
		if exists(strings.Fields(wrong)) == nil {
			t.Errorf("%q passes", wrong)
		}
	}
}
