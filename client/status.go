package client

import "context"

// Flows returns the status of every flow by name, and of each missing flow that a pool names. In a
// cluster it asks only the API server, so the statuses have no Live.
func (c *Client) Flows(ctx context.Context) ([]Status, error) { return nil, ErrUnsupported }

// Status returns the flow's status, also if no producer answers. If the flow does not exist, it
// returns a status with a diagnosis along with ErrNotFound.
func (f *Flow) Status(ctx context.Context) (Status, error) { return Status{}, ErrUnsupported }

func (f *Flow) defaultSource(ctx context.Context) (string, error) { return f.client.backend.user(ctx) }
