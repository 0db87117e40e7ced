package apply

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// Fingerprint changes when one of the items, or an object inside one, is edited or deleted. It reads only metadata,
// and the last record of each release. It does not change with the status of a kind that counts generations.
func (a *Applier) Fingerprint(ctx context.Context, items []delivery.Item) (string, error) {
	p := a.begin()
	lines := make([]string, len(items))
	err := each(items, func(i int, item delivery.Item) error {
		members, state, err := p.members(ctx, item)
		lines[i] = fmt.Sprintln(item, state)
		for _, member := range members {
			if err != nil {
				break
			}
			state, err = p.stateOf(ctx, member)
			lines[i] += fmt.Sprintln(member, state)
		}
		return p.about(item, err)
	})
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%.16x", sha256.Sum256([]byte(strings.Join(lines, "")))), nil
}

// stateOf is empty if there is no such object.
func (p *pass) stateOf(ctx context.Context, item delivery.Item) (string, error) {
	var o *metav1.PartialObjectMetadata
	mapping, err := p.mapping(groupKind(item))
	if err == nil {
		o, err = p.metadata.Resource(mapping.Resource).Namespace(item.Namespace).Get(ctx, item.Name, metav1.GetOptions{})
	}
	switch {
	case absent(err):
		return "", nil
	case err != nil:
		return "", err
	case o.Generation == 0:
		return o.ResourceVersion, nil
	}
	return fmt.Sprint(o.UID, o.Generation, o.Labels, o.Annotations, o.DeletionTimestamp != nil), nil
}
