package apply

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// bundleKeysName is the ConfigMap of package admin/bundle/trust.
const bundleKeysName = "rookery-bundle-keys"

// skips reports whether the pass must leave an object as it is. Only an update writes the keys that may sign bundles:
// an undo or a drift correction would trust a revoked key again.
func (p *pass) skips(o *object) bool {
	return p.mode != updating && itemOf(o) == newItem(kindConfigMap, metav1.NamespaceSystem, bundleKeysName)
}
