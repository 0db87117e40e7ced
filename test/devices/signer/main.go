// Command signer is `agnhost podcertificatesigner`, Kubernetes' sample signer of pods' certificates, without the rest
// of agnhost.
package main

import (
	"os"

	"k8s.io/kubernetes/test/images/agnhost/podcertificatesigner"
)

func main() {
	if podcertificatesigner.CmdPodCertificateSigner.Execute() != nil { // it has printed the error
		os.Exit(1)
	}
}
