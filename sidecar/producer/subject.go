package producer

import (
	"encoding/base64"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
)

// ownSubject returns the user name of this pod's ServiceAccount, read from its token. The name only
// scopes the app container's idempotency keys, so a generic one will do if the token is unreadable.
func ownSubject(apiDir, namespace string) string {
	fallback := "system:serviceaccount:" + namespace + ":producer"
	raw, err := os.ReadFile(filepath.Join(apiDir, "token"))
	if err != nil {
		return fallback
	}
	parts := strings.Split(strings.TrimSpace(string(raw)), ".")
	if len(parts) != 3 {
		return fallback
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil {
		return fallback
	}
	var claims struct {
		Subject string `json:"sub"`
	}
	if err := json.Unmarshal(payload, &claims); err != nil || claims.Subject == "" {
		return fallback
	}
	return claims.Subject
}
