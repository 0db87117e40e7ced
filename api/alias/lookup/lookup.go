// Package lookup asks the API for the aliases of claims of which a writer has only the names. It is apart from package
// alias, which small programs link.
package lookup

import (
	"context"
	"path"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
)

// patience is how long a message waits for aliases. It is right without them too.
const patience = 2 * time.Second

// Aliases are those of some claims (NAMESPACE/NAME), also after ctx has ended. What cannot be read has none.
func Aliases(ctx context.Context, api kubernetes.Interface, keys ...string) alias.Set {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
	defer cancel()
	var all []alias.Claim
	asked := map[string]bool{}
	for _, key := range keys {
		if namespace := path.Dir(key); alias.Possible(key) && !asked[namespace] {
			asked[namespace] = true
			list, err := api.CoreV1().PersistentVolumeClaims(namespace).List(ctx, metav1.ListOptions{ResourceVersion: "0"})
			for i := 0; err == nil && i < len(list.Items); i++ {
				all = append(all, alias.Of(&list.Items[i]))
			}
		}
	}
	return alias.NewSet(all)
}

// Claim is [alias.Set.In] for who has neither the claim nor its volume.
func Claim(ctx context.Context, api kubernetes.Interface, from, ref string) string {
	return Aliases(ctx, api, claimref.Key(ref, from)).In(from, ref)
}
