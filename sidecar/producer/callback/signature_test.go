package callback

import (
	"bytes"
	"encoding/base64"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/workpulling/workpulling/internal/testkit"
)

var shortKey, longKey = bytes.Repeat([]byte{0xfb}, 24), bytes.Repeat([]byte{2}, 64)

func secretOf(key []byte) string { return "whsec_" + base64.StdEncoding.EncodeToString(key) }

func verifies(key, body []byte, header http.Header) bool {
	webhook, err := standardwebhooks.NewWebhook(secretOf(key))
	return err == nil && webhook.Verify(body, header) == nil
}

func TestSecretsAreReadAsPeopleSaveThem(t *testing.T) {
	short, long := secretOf(shortKey), secretOf(longKey)
	for name, c := range map[string]struct {
		text string
		want SigningKeys
	}{
		"echo":           {short + "\n", SigningKeys{shortKey}},
		"Notepad":        {"\ufeff" + long + "\r\n\r\n" + short, SigningKeys{longKey, shortKey}},
		"PowerShell":     {"\xff\xfe" + strings.Join(strings.Split(short+"\r\n", ""), "\x00") + "\x00", SigningKeys{shortKey}},
		"wrapped":        {long[:70] + "\n" + long[70:], SigningKeys{longKey}},
		"a list":         {long + ", " + short, SigningKeys{longKey, shortKey}},
		"empty":          {text: "\n"},
		"a password":     {text: strings.Repeat("password", 4)},
		"too short":      {text: secretOf(shortKey[1:])},
		"too long":       {text: secretOf(make([]byte, 65))},
		"a bad next key": {text: short + "\n" + short + "!"},
	} {
		got, err := ParseSecret([]byte(c.text))
		if diff := cmp.Diff(c.want, got); diff != "" || (err == nil) != (c.want != nil) {
			t.Errorf("%s: error %v, keys (-want +got):\n%s", name, err, diff)
		}
	}
}

func FuzzParseSecret(f *testing.F) {
	f.Add([]byte(secretOf(shortKey) + "\n" + secretOf(longKey)))
	f.Fuzz(func(t *testing.T, text []byte) {
		keys, err := ParseSecret(text)
		if (err == nil) != (len(keys) > 0) {
			t.Fatalf("%d keys and the error %v", len(keys), err)
		}
		header := http.Header{}
		keys.sign(header, "id", time.Now(), text)
		for _, key := range keys {
			if !verifies(key, text, header) {
				t.Errorf("%v is not signed with %x", header, key)
			}
		}
	})
}

func TestEveryTryIsSignedWithTheCurrentSecret(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "secret")
		f := startFixture(t, &fixture{secretFile: file, answer: func(_, _ string) (int, error) { return http.StatusBadRequest, nil }})
		f.SetReceiver(Receiver{URL: "http://receiver", Secret: "Secret hook"})
		f.after(0)
		const unusable = "nothing is sent, because the signing secret in Secret hook is unusable: "
		wantStatus(t, f, Status{Failure: unusable + "it is missing or empty", Remedy: SecretRemedy})
		f.finish("job", 1)
		ids := map[string]bool{}
		for _, step := range []struct {
			text        string
			short, long bool
		}{
			{text: "hunter2"},
			{secretOf(shortKey), true, false},
			{secretOf(shortKey) + "\n" + secretOf(longKey), true, true},
			{text: "hunter2"},
			{secretOf(longKey), false, true},
		} {
			if err := os.WriteFile(file, []byte(step.text), 0o600); err != nil {
				t.Fatal(err)
			}
			before, _ := f.after(2 * recheck)
			requests, _ := f.after(6 * time.Minute) // older timestamps are refused
			if !step.short && !step.long {
				wantStatus(t, f, Status{Pending: 1, Failure: unusable + "it does not start with whsec_", Remedy: SecretRemedy})
				if requests != before {
					t.Errorf("%d requests without a valid secret", requests-before)
				}
				continue
			}
			f.change(func() {
				ids[f.lastHeader.Get("Webhook-Id")] = true
				if verifies(shortKey, f.lastBody, f.lastHeader) != step.short || verifies(longKey, f.lastBody, f.lastHeader) != step.long {
					t.Errorf("the secret %q gave the headers %v", step.text, f.lastHeader)
				}
			})
		}
		for id := range ids {
			if len(ids) > 1 || strings.Contains(id, ".") {
				t.Errorf("the ids are %v, want one without a full stop", ids)
			}
		}
	})
}
