package authentication

import (
	"fmt"
	"net/http"

	"k8s.io/kubernetes/pkg/serviceaccount"
)

// Issuer names this cluster in service account tokens. It is also the only audience
// that the API itself accepts.
const Issuer = "https://kubernetes.default.svc"

// IssuerDocuments answers, by path, what OpenID Connect Discovery 1.0 asks of an issuer, so that
// others can verify service account tokens. Who may read it is RBAC's to say
// (ClusterRole system:service-account-issuer-discovery).
func IssuerDocuments(keys TokenKeys) map[string]http.HandlerFunc {
	return map[string]http.HandlerFunc{
		serviceaccount.OpenIDConfigPath: document(keys, "application/json", serviceaccount.OpenIDMetadataProvider.GetConfigJSON),
		serviceaccount.JWKSPath:         document(keys, "application/jwk-set+json", serviceaccount.OpenIDMetadataProvider.GetKeysetJSON), // RFC 7517, section 8.5.1
	}
}

// document is made for each request, because the keys may be others by then. It is rarely asked for.
func document(keys TokenKeys, contentType string, of func(serviceaccount.OpenIDMetadataProvider) ([]byte, int)) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		about, err := serviceaccount.NewOpenIDMetadataProvider(Issuer, Issuer+serviceaccount.JWKSPath, "", publicKeys{keys})
		if err != nil {
			http.Error(w, fmt.Sprintf("describe the issuer of service account tokens: %v", err), http.StatusInternalServerError)
			return
		}
		body, maxAge := of(about)
		w.Header().Set("Content-Type", contentType)
		w.Header().Set("Cache-Control", fmt.Sprintf("public, max-age=%d", maxAge))
		w.Write(body)
	}
}
