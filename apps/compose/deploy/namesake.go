package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// checkNamesake is about files that come from another place than the last ones: names are the whole cluster's, and not
// one machine's. It refuses what looks like another project on another peer, which Docker would keep apart.
func (u *upgrade) checkNamesake(ctx context.Context) error {
	peer, before := u.record[recordPeer], u.record[recordDirectory]
	otherPeer := peer != "" && u.client.LocalPeer != "" && peer != u.client.LocalPeer
	otherDirectory := before != "" && before != u.client.directory(u.model)
	ownFiles := u.edited != nil && *u.edited != ""
	if ownFiles || !otherPeer && !otherDirectory || len(u.moving) > 0 {
		return nil
	}
	if otherPeer {
		before = peer + ":" + before
	}
	had, has := strings.Fields(u.record[recordServices]), u.allServices()
	unlike := otherDirectory && u.hasOtherFiles(ctx) || !containsAll(had, has) && !containsAll(has, had)
	if otherPeer && unlike && u.options.Folders == "" && len(u.survey.Site.Claims)+len(u.before.workloads) > 0 {
		return fmt.Errorf("project %s was last brought up from %s with other files, and these would take over its services "+
			"and volumes. Nothing was changed. If they are another project, name it with -p or `name:`. "+
			"If it is the same, add --folders=remote", u.Name, before)
	}
	u.warn("", "project %s was last brought up from %s, and these files take over its services and volumes. "+
		"If they are another project, delete no claim, and %s", u.Name, before, u.moveCure("give that its own name with -p or `name:`"))
	return nil
}

func (u *upgrade) allServices() []string { return slices.Sorted(maps.Keys(u.model.AllServices())) }

func containsAll[T comparable](all, some []T) bool {
	return !slices.ContainsFunc(some, func(one T) bool { return !slices.Contains(all, one) })
}

// hasOtherFiles tells whether the verb brings files, and they are not known to be the stored ones.
func (u *upgrade) hasOtherFiles(ctx context.Context) bool {
	if u.options.Files == nil {
		return false
	}
	var stored compose.Files
	secret, err := u.storedFiles(ctx)
	return err != nil || secret == nil || json.Unmarshal(secret.Data[compose.FilesKey], &stored) != nil ||
		!containsAll(u.options.Files.Files, stored.Files)
}

// noteOrigin has the record say what the last `up` on a peer was.
func (u *upgrade) noteOrigin(record *object) {
	peer, services := u.record[recordPeer], u.record[recordServices]
	if u.client.LocalPeer != "" && u.client.Unattended == nil {
		peer, services = u.client.LocalPeer, strings.Join(u.allServices(), " ")
	}
	if data := record.Object["data"].(map[string]any); peer != "" {
		data[recordPeer], data[recordServices] = peer, services
	}
}
