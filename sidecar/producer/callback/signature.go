package callback

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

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
	timestamp := strconv.FormatInt(now.Unix(), 10)
	var signatures []string
	for _, key := range keys {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(id + "." + timestamp + "."))
		mac.Write(body)
		signatures = append(signatures, "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
	header.Set("Webhook-Id", id)
	header.Set("Webhook-Timestamp", timestamp)
	header.Set("Webhook-Signature", strings.Join(signatures, " "))
}
