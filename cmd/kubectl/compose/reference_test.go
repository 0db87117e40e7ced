package compose

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli/clitest"
)

const referencePage = "../../../docs/reference/compose-commands.md"

// referenceHead has ´ for Markdown's backquote.
const referenceHead = `# Compose commands

´rookery compose´ has the verbs, flags and exit codes of ´docker compose´. [Compose keys](compose.md) says what becomes of each key of a file.

The page is generated with ´UPDATE=1 go test -run TestReference ./cmd/kubectl/compose´; a test compares it with the program.

´up´ tries every object and a pod of each changed service by a dry run. It prints all refusals at once, and then has changed nothing. It prints a service's notes only when it creates or replaces its containers, and warnings each time.

´COMPOSE_FILE´, ´COMPOSE_PROJECT_NAME´, ´COMPOSE_PROFILES´, ´COMPOSE_ENV_FILES´, ´COMPOSE_REMOVE_ORPHANS´ and ´COMPOSE_IGNORE_ORPHANS´ work.

## Differences from Docker Compose

These come from having several machines. [Others](compose.md#what-differs-from-docker) concern single keys.

| topic | in Rookery |
|---|---|
| Namespace | A project has the namespace of its name, with ´-´ for ´_´. ´up´ refuses ´default´, the ´kube-´ namespaces, another project's, and one that has other workloads or Services. An existing one without these is used, also by a user who has only the role ´edit´ there. ´down´ never deletes it. |
| Dead peers | ´stop´, ´down´ and ´up´ wait for a container on an unreachable peer only until the cluster has given it up, and then warn of it. Without quorum, ´up´ is refused, and ´ps´ warns that it shows the last known state. |
| Edits | The files win: ´up´ undoes what ´rookery edit´, ´scale´ or ´rollout undo´ have changed in a service. |
| Stopped services | Logs, and files that are in no volume, [stay on the peer](options.md#the-writable-layer). ´logs´ and ´start´ need that peer, until the cluster gives it up. |
| Giving up | ´up´ fails when the cluster says that a container is [blocked, or fits no peer](options.md#why-a-container-waits), also in a rolling update. The cluster goes on trying. Replicas that no peer suits are only warned of, if another one runs. |
| Edited files | Without [live folders](../guides/folders.md), a mounted file or ´:ro´ directory follows the next ´up´. ´restart´, ´start´ and ´kill -s HUP´ do not send it, and warn if it was edited. |
| Project names | They are the whole cluster's. Files of another directory or machine with the same name are the same project, and ´up´ warns of that. |
| Updates in steps | For a canary or blue/green update, ´up´ returns when the first new pod has started. |
| Peers | ´ps´ also shows the peer. It shows a command only if the file has one, since the image is on that peer. |

## Flags before the verb

´--dry-run´ and the [cluster flags](commands.md#cluster-flags) may also stand behind it. ´--parallel´ is accepted, and changes nothing.

`

func composeCommand() *cobra.Command {
	return newRoot(&session{IOStreams: genericiooptions.IOStreams{Out: io.Discard, ErrOut: io.Discard}}).Commands()[0]
}

func TestReference(t *testing.T) { clitest.Page(t, referencePage, reference(composeCommand())) }

func reference(compose *cobra.Command) string {
	var b strings.Builder
	b.WriteString(strings.ReplaceAll(referenceHead, "´", "`") + clitest.FlagTable(compose))
	var lacked []string
	for _, c := range compose.Commands() {
		if c.Hidden {
			continue
		}
		b.WriteString(clitest.Section(c, "dry-run"))
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if err, ok := errors.AsType[missing](lackOf(f)); ok {
				lacked = append(lacked, fmt.Sprintf("| `%s --%s` | %s |\n", c.Name(), f.Name, err.instead))
			}
		})
	}
	b.WriteString("\n## What Rookery lacks\n\nEach of these is an error that says so.\n\n| verb or flag | instead |\n|---|---|\n")
	for _, verb := range slices.Sorted(maps.Keys(missingVerbs())) {
		fmt.Fprintf(&b, "| `%s` | %s |\n", verb, missingVerbs()[verb])
	}
	return b.String() + strings.Join(lacked, "")
}

func lackOf(f *pflag.Flag) error {
	if f.Value.Type() != "missing" {
		return nil
	}
	return f.Value.Set("true")
}

func TestCommandsOfMessagesExist(t *testing.T) {
	clitest.Quoted(t, "../../..", clitest.Exists(composeCommand().Root()))
}

func TestHelp(t *testing.T) { clitest.Help(t, composeCommand) }
