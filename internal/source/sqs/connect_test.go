package sqs

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/smithy-go"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
)

func TestRegionComesFromTheQueueURL(t *testing.T) {
	for host, want := range map[string]string{
		"sqs.eu-west-1.amazonaws.com":                     "eu-west-1",
		"sqs-fips.us-gov-west-1.amazonaws.com":            "us-gov-west-1",
		"sqs.cn-north-1.amazonaws.com.cn":                 "cn-north-1",
		"ap-southeast-2.queue.amazonaws.com":              "ap-southeast-2",
		"queue.amazonaws.com":                             "us-east-1",
		"vpce-0a1-b2.sqs.ca-central-1.vpce.amazonaws.com": "ca-central-1",
		"vpce-abc-12.sqs.eu-central-2.vpce.amazonaws.com": "eu-central-2",
		"my-emulator-0.tools.svc.cluster.local:4566":      "",
	} {
		q, err := queueOf(runtimeconfig.SQSSource{QueueURL: "https://" + host + "/123456789012/orders"})
		if q.region != want || errors.Is(err, source.ErrMisconfigured) != (want == "") {
			t.Errorf("%s: the region is %q with the error %v, want %q", host, q.region, err, want)
		}
	}
}

func TestAPodWithoutAnIdentityNamesTheRemedy(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(w, `{"__type":"AccessDeniedException"}`)
	}))
	defer server.Close()
	keys := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(keys, []byte("[default]\naws_access_key_id=a\naws_secret_access_key=b\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		variable, value string
		want            bool
	}{
		"no credentials":    {"AWS_SHARED_CREDENTIALS_FILE", os.DevNull, true},
		"refused fallback":  {"AWS_SHARED_CREDENTIALS_FILE", keys, true},
		"refused identity":  {"AWS_CONTAINER_CREDENTIALS_FULL_URI", server.URL, false},
		"outside a cluster": {"KUBERNETES_SERVICE_HOST", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			for _, entry := range os.Environ() {
				if variable, _, _ := strings.Cut(entry, "="); strings.HasPrefix(variable, "AWS_") {
					t.Setenv(variable, "")
				}
			}
			t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
			t.Setenv("AWS_CONFIG_FILE", os.DevNull)
			t.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
			t.Setenv("KUBERNETES_SERVICE_HOST", "api.invalid")
			t.Setenv(c.variable, c.value)
			open := New(runtimeconfig.SQSSource{QueueURL: server.URL + "/1/orders", Region: "eu-west-1"})
			r, err := open(t.Context(), source.Settings{Files: source.Files{SecretDir: t.TempDir(), TLSDir: t.TempDir()}})
			if err == nil {
				defer r.Close()
				_, err = r.Receive(t.Context(), source.Limit{Messages: 1})
			}
			if reason, cause, remedy := source.Diagnose(err); reason != runtimeconfig.SourceCredentialsRefused || strings.Contains(remedy, "delete the pod") != c.want {
				t.Errorf("got %s: %s; %s", reason, cause, remedy)
			}
		})
	}
}

func TestErrorCodesHaveAReason(t *testing.T) {
	for code, want := range map[string]string{
		"AWS.SimpleQueueService.NonExistentQueue": runtimeconfig.SourceQueueNotFound,
		"QueueDoesNotExist":                       runtimeconfig.SourceQueueNotFound,
		"AccessDenied":                            runtimeconfig.SourceCredentialsRefused,
		"ExpiredToken":                            runtimeconfig.SourceCredentialsRefused,
		"KMS.AccessDeniedException":               runtimeconfig.SourceCredentialsRefused,
		"KmsThrottled":                            runtimeconfig.SourceBrokerUnreachable,
		"InvalidAddress":                          runtimeconfig.SourceMisconfigured,
	} {
		if got, _, _ := source.Diagnose(classify(&smithy.GenericAPIError{Code: code})); got != want {
			t.Errorf("%s has the reason %s, want %s", code, got, want)
		}
	}
}
