package sqs

import (
	"errors"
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
