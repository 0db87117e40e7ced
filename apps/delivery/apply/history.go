package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"helm.sh/helm/v4/pkg/release/common"
	releasev1 "helm.sh/helm/v4/pkg/release/v1"
	"helm.sh/helm/v4/pkg/storage"
	"helm.sh/helm/v4/pkg/storage/driver"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/workloads"
)

// record is one revision of a Helm release, by the labels of its Secret.
type record struct {
	secret  string
	version int
	status  common.Status
	owner   string
	// digest is that of the chart and values with which a Source has made it; empty if Helm's own command has.
	digest string
}

// history is sorted, the newest last.
type history []record

// digestLabel has the version too, because `helm upgrade` and `helm rollback` copy labels to their revision.
func digestLabel(digest string, version int) string { return digest + "." + strconv.Itoa(version) }

func (p *pass) history(ctx context.Context, item delivery.Item) (h history, _ error) {
	secrets, err := p.list(ctx, kindSecret, item.Namespace, metav1.FormatLabelSelector(&metav1.LabelSelector{
		MatchLabels: map[string]string{"owner": "helm", "name": item.Name},
	}))
	if err != nil {
		return nil, fmt.Errorf("read its history: %w", err)
	}
	for _, secret := range secrets {
		r := record{
			secret: secret.Name, status: common.Status(secret.Labels["status"]), owner: secret.Labels[workloads.SourceLabel],
		}
		if r.version, err = strconv.Atoi(secret.Labels["version"]); err != nil {
			return nil, fmt.Errorf("the label version of the Secret %s is not a number: delete that Secret", secret.Name)
		}
		if digest, own := strings.CutSuffix(secret.Labels[delivery.DigestLabel], digestLabel("", r.version)); own {
			r.digest = digest
		}
		h = append(h, r)
	}
	slices.SortFunc(h, func(a, b record) int { return cmp.Compare(a.version, b.version) })
	return h, nil
}

// last is the zero record if there is none.
func (h history) last() record {
	if len(h) == 0 {
		return record{}
	}
	return h[len(h)-1]
}

func (r record) succeeded() bool {
	return r.status == common.StatusDeployed || r.status == common.StatusSuperseded
}

// installed tells whether a revision has succeeded since the release was last uninstalled.
func (h history) installed() bool { return slices.ContainsFunc(h.present(), record.succeeded) }

// present are the revisions of which objects may be in the cluster: the last that has succeeded, and all after it.
func (h history) present() history {
	for i, r := range slices.Backward(h) {
		if r.status == common.StatusUninstalled {
			return h[i+1:]
		} else if r.status == common.StatusDeployed {
			return h[i:]
		}
	}
	return h
}

func (p *pass) store(namespace string) *storage.Storage {
	secrets := driver.NewSecrets(uneditedSecrets{p.api.CoreV1().Secrets(namespace), p.source.Namespace})
	secrets.SetLogger(p.cfg.Log.Handler())
	return storage.Init(secrets)
}

func (p *pass) stored(item delivery.Item, version int) (*releasev1.Release, error) {
	return asRelease(p.store(item.Namespace).Get(item.Name, version))
}

func asRelease(rel any, err error) (*releasev1.Release, error) {
	if err != nil {
		return nil, err
	}
	if v1, is := rel.(*releasev1.Release); is {
		return v1, nil
	}
	return nil, errors.New("the release has a format that is not known")
}

// storedItems are the objects in the manifests of these revisions.
func (p *pass) storedItems(item delivery.Item, h history) (items []delivery.Item, _ error) {
	for _, r := range h {
		rel, err := p.stored(item, r.version)
		if err != nil {
			return nil, err
		}
		objects, err := decode(strings.NewReader(rel.Manifest))
		if err != nil {
			return nil, fmt.Errorf("read the manifest of revision %d: %w", r.version, err)
		}
		for _, o := range objects {
			if err := p.place(o, nil, item.Namespace); err != nil {
				return nil, err
			}
			if o.GetName() != "" && !slices.Contains(items, itemOf(o)) {
				items = append(items, itemOf(o))
			}
		}
	}
	return items, nil
}

// releaseMembers has the state "STATUS at revision N".
func (p *pass) releaseMembers(ctx context.Context, item delivery.Item) ([]delivery.Item, string, error) {
	h, err := p.history(ctx, item)
	if last := h.last(); last.owner != p.source.Owner() || last.status == common.StatusUninstalled {
		return nil, "", err
	}
	members, err := p.storedItems(item, h[len(h)-1:])
	return members, fmt.Sprintf("%s at revision %d", h.last().status, h.last().version), err
}

func isDeployed(state string) bool { return strings.HasPrefix(state, common.StatusDeployed.String()) }
