package client

import "k8s.io/client-go/rest"

// ForCluster returns a Client for the flows of a namespace. It does not contact the cluster yet.
func ForCluster(config *rest.Config, namespace string, options Options) (*Client, error) {
	return nil, ErrUnsupported
}
