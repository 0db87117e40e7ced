package deploy

import (
	"net/http"
	"testing"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestAnAgentThatLacksAPodHasNotDeletedIt(t *testing.T) {
	agent := &apierrors.StatusError{ErrStatus: metav1.Status{Code: http.StatusNotFound, Reason: metav1.StatusReasonNotFound}}
	if api := apierrors.NewNotFound(v1.Resource("pods"), "web"); !isDeleted(api) || isDeleted(agent) {
		t.Errorf("the API's answer: %t, the agent's: %t", isDeleted(api), isDeleted(agent))
	}
}
