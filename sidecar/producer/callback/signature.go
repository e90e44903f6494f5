package callback

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/workpulling/workpulling/internal/base/textenc"
)

// SecretRemedy is the remedy for a missing or invalid signing secret.
const SecretRemedy = "store the output of `echo whsec_$(openssl rand -base64 32)` under that key, and give it to the receiver"

// SigningKeys sign requests as the Standard Webhooks specification says.
type SigningKeys [][]byte

// ParseSecret reads one or more keys of the form whsec_BASE64. It ignores white space, because
// tools wrap long Base64. No error quotes the text.
func ParseSecret(text []byte) (SigningKeys, error) {
	parts := strings.Split(strings.Join(strings.Fields(string(textenc.ToUTF8(text))), ""), "whsec_")
	switch {
	case parts[0] != "":
		return nil, errors.New("it does not start with whsec_")
	case len(parts) == 1:
		return nil, errors.New("it is missing or empty")
	}
	var keys SigningKeys
	for i, part := range parts[1:] {
		key, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(part, "=,"))
		if err != nil || len(key) < 24 || len(key) > 64 {
			return nil, fmt.Errorf("its value number %d is not 24 to 64 bytes in Base64", i+1)
		}
		keys = append(keys, key)
	}
	return keys, nil
}

func readSecret(file string) (SigningKeys, error) {
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	return ParseSecret(text)
}

// sign adds one signature for each key.
func (keys SigningKeys) sign(header http.Header, id string, now time.Time, body []byte) {
	signatures := make([]string, len(keys))
	for i, key := range keys {
		signer, _ := webhooks.NewWebhookRaw(key) // only an empty key fails, which ParseSecret refuses
		signatures[i], _ = signer.Sign(id, now, body)
	}
	header.Set(webhooks.HeaderWebhookID, id)
	header.Set(webhooks.HeaderWebhookTimestamp, strconv.FormatInt(now.Unix(), 10))
	header.Set(webhooks.HeaderWebhookSignature, strings.Join(signatures, " "))
}
