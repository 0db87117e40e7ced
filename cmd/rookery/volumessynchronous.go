package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

func volumesSynchronousCommand() *cobra.Command {
	var timeout time.Duration
	var group bool
	modes := map[string]lifecycle.Synchrony{"on": lifecycle.Synchronous, "strict": lifecycle.Strict, "off": ""}
	c := &cobra.Command{Use: "synchronous [NAMESPACE/]CLAIM [on|strict|off|default]", Args: cobra.RangeArgs(1, 2),
		Short: "Show or change whether a volume's failover keeps every synced write",
		Long: `The copy of a synchronous volume has each write before fsync returns. That is the
default. If the copy's peer fails, "on" goes on without it after a few seconds, and
"strict" waits until a copy is in sync again. With "off", a failover loses the last
writes. Among volumes that are used together, the strictest mode holds for all.

Turning it on restarts the containers that use these volumes without a journal. The
command waits until the change is in force and a copy is in sync. From "strict" to
"on" it waits for no copy. "default" removes the claim's own mode. Without a mode the
command shows the state.
` + claimNames,
		Example: `  rookery volumes synchronous shop/data on
  rookery volumes synchronous ./data off --group
  rookery volumes synchronous data -n shop`}
	c.ValidArgsFunction = func(_ *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) == 1 {
			return []cobra.Completion{"on", "strict", "off", "default"}, cobra.ShellCompDirectiveNoFileComp
		}
		return nil, cobra.ShellCompDirectiveDefault
	}
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		wanted, known := modes[args[len(args)-1]]
		resets := len(args) == 2 && args[1] == "default"
		if len(args) == 2 && !known && !resets {
			return fmt.Errorf("%q is not a mode: write on, strict, off or default", args[1])
		}
		if group && len(args) == 1 {
			return errors.New("--group needs a mode: write on, strict, off or default")
		}
		s := synchronySwitch{out: c.OutOrStdout(), status: askStatus, group: group}
		s.list = func(ctx context.Context, namespace string) (all []inventory.Volume, err error) {
			err = callPeer(ctx, http.MethodGet, inNamespace(namespace, "volumes"), nil, &all)
			return all, err
		}
		if s.namespace, s.claim, err = claimArgument(c, args[0]); err != nil {
			return err
		} else if s.api, err = dialAPI(); err != nil {
			return err
		}
		v, err := s.find(c.Context())
		if err == nil && resets {
			v, err = s.reset(c.Context(), v)
		} else if err == nil && len(args) == 2 {
			v, err = s.set(c.Context(), v, wanted, timeout)
		}
		if err == nil {
			_, err = fmt.Fprintln(s.out, describeSynchrony(v))
		}
		return err
	}
	claimNamespaceFlag(c)
	c.Flags().BoolVar(&group, "group", false, "also change the volumes that are used together with it")
	c.Flags().Var(cli.DurationOrZero(&timeout, 5*time.Minute), "timeout", "how long to wait; the change goes on after that (0: no limit)")
	return c
}

// synchronySwitch turns the synchrony of one claim on and off. It needs no rights beyond the claim's namespace.
type synchronySwitch struct {
	api              kubernetes.Interface
	list             func(ctx context.Context, namespace string) ([]inventory.Volume, error)
	status           func(context.Context) (adminapi.Status, error)
	namespace, claim string
	group            bool // the other claims of its group are changed too
	out              io.Writer
}

// find returns the claim's volume, if that is replicated.
func (s synchronySwitch) find(ctx context.Context) (none inventory.Volume, _ error) {
	claim, err := s.api.CoreV1().PersistentVolumeClaims(s.namespace).Get(ctx, s.claim, metav1.GetOptions{})
	if err != nil {
		return none, err
	} else if claim.Spec.VolumeName == "" {
		return none, fmt.Errorf("%s has no volume yet: start its pod first, or give it the annotation %s",
			alias.Called(claim), volume.SynchronousAnnotation)
	}
	all, err := s.list(ctx, s.namespace)
	if err != nil {
		return none, fmt.Errorf("list volumes: %w", err)
	}
	for _, v := range all {
		if v.Name == claim.Spec.VolumeName && v.Kind == volume.KindReplicated {
			return v, nil
		}
	}
	return none, fmt.Errorf("%s is not replicated, so it cannot be synchronous: copy its data into a claim of the class %s",
		alias.Called(claim), volume.SynchronousClass)
}

// set annotates the claim, and returns its volume when that has followed.
func (s synchronySwitch) set(ctx context.Context, v inventory.Volume, wanted lifecycle.Synchrony,
	timeout time.Duration) (inventory.Volume, error) {
	if wanted == lifecycle.Strict && len(v.Copies) == 0 {
		return v, fmt.Errorf("%s has no peer for a copy, and strict acknowledges no write without one: add a peer, or write on",
			v.Shown())
	}
	if wanted != "" && v.NeedsDirect {
		return v, fmt.Errorf("%s %s. Nothing is changed, because its pods would not start again. What to do: %s",
			v.Shown(), v.Direct.What, v.Direct.Do)
	}
	if err := s.annotateAll(ctx, v, cmp.Or(string(wanted), "false")); err != nil {
		return v, err
	}
	if wanted != "" && v.Synchronous == "" {
		fmt.Fprintf(s.out, "Containers that use %s, or a volume of its group, without a journal are restarted.\n", v.Shown())
	}
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	relaxes := v.Synchronous == string(lifecycle.Strict) && wanted == lifecycle.Synchronous // so as not to wait for a copy
	for said := map[string]bool{}; ; {
		now, err := s.find(ctx) // a peer may be restarting
		if err == nil {
			if v = now; s.group {
				v.SynchronousWith = "" // that claim has been changed too, and the peer has yet to read it
			}
			if awaitedSynchrony(v, wanted) == "" || relaxes && v.Synchronous == string(wanted) {
				return v, nil
			}
		}
		if wanted != "" && v.Synchronous == "" {
			s.sayFolders(ctx, v.Peer, said)
		}
		if stuck := v.Uncopyable != nil && v.Synchronous == string(wanted); stuck || !backoff.Sleep(ctx, time.Second) {
			return v, errors.Join(fmt.Errorf("%s %s. The request stands: `rookery status` says what it waits for",
				v.Shown(), awaitedSynchrony(v, wanted)), err)
		}
	}
}

// sayFolders prints what keeps the namespace's folders on a peer, unless it has been said.
func (s synchronySwitch) sayFolders(ctx context.Context, peer string, said map[string]bool) {
	status, _ := s.status(ctx) // the wait goes on without it, as for a user who may not ask
	for _, p := range status.Problems {
		if strings.HasPrefix(p.ID, adminwire.PeerID(peer, "folder/"+s.namespace+"/")) && !said[p.What] {
			said[p.What] = true
			printProblem(s.out, "", p)
		}
	}
}

// resetTime is how long a peer may take to follow a claim whose mode was removed.
const resetTime = 3 * time.Second

// reset leaves the volume's mode to its class and the default. It returns the volume once that has changed, or after
// [resetTime], since the mode may be the same as before.
func (s synchronySwitch) reset(ctx context.Context, before inventory.Volume) (inventory.Volume, error) {
	if err := s.annotateAll(ctx, before, ""); err != nil {
		return before, err
	}
	for began := time.Now(); ; {
		v, err := s.find(ctx)
		changed := v.Synchronous != before.Synchronous || (v.Direct == nil) != (before.Direct == nil)
		if err != nil || changed || time.Since(began) >= resetTime || !backoff.Sleep(ctx, resetTime/10) {
			return v, err
		}
	}
}

// annotateAll annotates the volume's claim, and with --group those of its group.
func (s synchronySwitch) annotateAll(ctx context.Context, v inventory.Volume, value string) error {
	claims := []string{s.namespace + "/" + s.claim}
	if s.group {
		claims = append(claims, v.Group...)
	}
	for _, claim := range claims {
		if err := s.annotate(ctx, claim, value); err != nil {
			return err
		}
	}
	return nil
}

// annotate sets the annotation of a claim, which is given as NAMESPACE/NAME. An empty value removes it.
func (s synchronySwitch) annotate(ctx context.Context, claim, value string) error {
	namespace, name, _ := strings.Cut(claim, "/")
	claims, literal := s.api.CoreV1().PersistentVolumeClaims(namespace), "null"
	if value != "" {
		literal = strconv.Quote(value)
	}
	before, err := claims.Get(ctx, name, metav1.GetOptions{})
	if err != nil || before.Annotations[volume.SynchronousAnnotation] == value {
		return err
	}
	patch := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: %s}}}`, volume.SynchronousAnnotation, literal)
	if _, err = claims.Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{}); err == nil && declaresSynchrony(before) {
		fmt.Fprintf(s.out, "The Compose file or manifest of %s says otherwise. Change that too, or it is set back when that is applied.\n",
			alias.Called(before))
	}
	return err
}

// declaresSynchrony tells whether a claim has its annotation from a server-side apply, such as that of `compose up`.
func declaresSynchrony(claim *v1.PersistentVolumeClaim) bool {
	return slices.ContainsFunc(claim.ManagedFields, func(e metav1.ManagedFieldsEntry) bool {
		return e.Operation == metav1.ManagedFieldsOperationApply && e.FieldsV1 != nil &&
			strings.Contains(e.FieldsV1.GetRawString(), `"f:`+volume.SynchronousAnnotation+`"`)
	})
}

// awaitedSynchrony says what a volume still lacks of what its claim asks for; "": nothing.
func awaitedSynchrony(v inventory.Volume, wanted lifecycle.Synchrony) string {
	overruled := v.SynchronousWith != "" && (wanted == "" || v.Synchronous == string(lifecycle.Strict))
	switch {
	case v.Synchronous != string(wanted) && !overruled:
		return "is still " + synchronyName(v)
	case wanted == "" && v.Direct != nil && !overruled:
		return "would still wait for its peer"
	case wanted != "" && len(v.Copies) > 0 && len(mirrorsOf(v)) == 0:
		return "is " + synchronyName(v) + ", but no copy is in sync yet"
	}
	return ""
}

func synchronyName(v inventory.Volume) string {
	switch lifecycle.Synchrony(v.Synchronous) {
	case "":
		return "asynchronous"
	case lifecycle.Strict:
		return "strictly synchronous"
	}
	return "synchronous"
}

// mirrorsOf are the living peers that have every synced write of a volume.
func mirrorsOf(v inventory.Volume) (peers []string) {
	for _, c := range v.Copies {
		if c.Synchronous && !c.Away {
			peers = append(peers, c.Peer)
		}
	}
	return peers
}

func describeSynchrony(v inventory.Volume) string {
	if v.Direct != nil {
		return v.Shown() + " " + v.Direct.What + ". What to do: " + v.Direct.Do + "."
	}
	text := describeMode(v)
	if v.Waits != "" {
		text += " It " + v.Waits + "."
	} else if v.Unfenced && len(v.Copies) > 0 {
		text += " A copy takes over only by `rookery volumes promote`."
	}
	return text
}

// describeMode says what a failover of a volume would lose.
func describeMode(v inventory.Volume) string {
	text := v.Shown() + " is " + synchronyName(v)
	if v.SynchronousWith != "" && v.Synchronous != "" {
		text += ", as " + printable.Line(v.SynchronousWith) + " is, with which it is used (--group changes them all)"
	}
	switch mirrors := mirrorsOf(v); {
	case v.Synchronous == "" && len(v.Copies) == 0:
		return v.Shown() + " has no copy on another peer, and its files are used directly."
	case v.Synchronous == "":
		return text + ": a failover loses the writes since its last copy."
	case len(mirrors) > 0:
		return text + ": a failover to " + strings.Join(mirrors, " or ") + " loses nothing that was synced."
	case v.Synchronous == string(lifecycle.Strict):
		return text + ", and acknowledges no write until a copy is in sync."
	}
	return text + ", but no copy is in sync: only " + v.Peer + " has its latest writes."
}
