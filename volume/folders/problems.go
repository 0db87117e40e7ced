package folders

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/internal/host/inotify"
)

// problems are those of one folder of a peer.
func (o *outcome) problems(peer string) (all []adminwire.Problem) {
	add := func(part, severity, what, do string) {
		all = append(all, adminwire.OnPeer(peer, "folder/"+o.Namespace+"/"+o.Claim+part, severity, what, do))
	}
	name := o.Path + " of project " + o.Namespace
	switch {
	case o.move.isUnderWay() && o.err == nil:
		add("", adminwire.Warning, name+" is unavailable while its files are moved out of its volume",
			"wait; the move goes on after a restart or a power cut")
	case o.stopped != "":
		add("", adminwire.Warning, name+" is not released: "+o.stopped,
			"then run `rookery compose down` again; until then the folder shows its volume")
	case o.err != nil:
		add("", adminwire.Warning, fmt.Sprintf("%s: %v", name, o.err),
			"it is retried automatically, or at once by `rookery compose up -d` or `down`")
		all[0].Early, all[0].Patience = adminwire.Hidden, 30*time.Second // a failover takes less
	}
	if len(o.kept) > 0 {
		add("/kept", adminwire.Warning, fmt.Sprintf("%s conflicted with its service's files; the other version is kept in %s",
			o.Path, strings.Join(o.kept, ", ")), "copy what you need from the kept version, then delete it")
	}
	if o.edited {
		add("/hidden", adminwire.Warning, "a program that was in "+name+" before `up` has written to the old, hidden files; "+
			"the services do not see that, and it is neither replicated nor backed up",
			"restart that program; `rookery compose down` then keeps those files beside the folder")
	}
	watchers := slices.DeleteFunc(slices.Clone(o.watchers), func(p inotify.Process) bool { return !p.Runs() })
	if len(watchers) > 0 {
		add("/watchers", adminwire.Warning, "changes in "+name+" no longer reach "+inotify.Names(watchers)+
			": inotify watches stay with the files that the folder showed before", "restart "+inotify.Names(watchers))
	}
	if o.deleted {
		add("/deleted", adminwire.Remark, name+" is gone, and its volume still takes room",
			fmt.Sprintf("if you have deleted the project, and not moved it or unmounted its disk: `rookery -n %s delete pvc %s`",
				o.Namespace, o.Claim))
	}
	return all
}
