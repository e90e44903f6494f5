//go:build unix

package client

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/client-go/rest"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"k8s.io/client-go/util/flowcontrol"
)

// refusingLimiter ends each request to the API server just before its timeout would start.
type refusingLimiter struct{ flowcontrol.RateLimiter }

func (refusingLimiter) Wait(context.Context) error { return errors.New("not sent") }

func TestTheLoginPrecedesTheTimeoutOfARequest(t *testing.T) {
	const version = "client.authentication.k8s.io/v1"
	ctx := t.Context()
	for name, call := range map[string]func(*Client) error{
		"status":  func(c *Client) error { _, err := c.Flow("a").Status(ctx); return err },
		"user":    func(c *Client) error { _, err := c.User(ctx); return err },
		"suspend": func(c *Client) error { return c.backend.setSuspended(ctx, "a", true) },
		"admin":   func(c *Client) error { _, err := c.backend.deniesAdmin(ctx); return err },
		"call":    func(c *Client) error { _, err := c.Flow("a").callOnce(ctx, request{}); return err },
		"rights":  func(c *Client) error { _, err := c.Flow("a").Rights(ctx); return err },
		"event":   func(c *Client) error { _, err := c.Flow("a").Event(ctx, Job{ID: "1"}); return err },
	} {
		for want, script := range map[string]string{
			"not sent":             `echo '{"apiVersion":"` + version + `","kind":"ExecCredential","status":{"token":"t"}}'`,
			"login command failed": "exit 1",
		} {
			t.Run(name+"/"+want, func(t *testing.T) {
				logins := filepath.Join(t.TempDir(), "logins")
				c, err := ForCluster(&rest.Config{Host: "https://api.invalid", RateLimiter: refusingLimiter{}, ExecProvider: &clientcmdapi.ExecConfig{
					APIVersion: version, InteractiveMode: clientcmdapi.NeverExecInteractiveMode,
					Command: "sh", Args: []string{"-c", `echo >>"$0"; ` + script, logins},
				}}, "shop", Options{})
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				if err := call(c); err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, want %q", err, want)
				}
				if lines, _ := os.ReadFile(logins); len(lines) != 1 {
					t.Errorf("%d logins, want 1", len(lines))
				}
			})
		}
	}
}
