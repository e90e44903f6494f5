package sqs

import (
	"errors"
	"net/http"
	"testing"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/workpulling/workpulling/internal/source"
)

func TestAnErrorLeavesOutTheRequestID(t *testing.T) {
	err := classify(&smithy.OperationError{ServiceID: "SQS", OperationName: "ReceiveMessage", Err: &awshttp.ResponseError{
		RequestID: "17", ResponseError: &smithyhttp.ResponseError{
			Response: &smithyhttp.Response{Response: &http.Response{StatusCode: http.StatusForbidden}},
			Err:      &smithy.GenericAPIError{Code: "InvalidClientTokenId", Message: "unknown key"},
		},
	}})
	const want = "the broker refused the credentials: ReceiveMessage: api error InvalidClientTokenId: unknown key"
	if !errors.Is(err, source.ErrCredentials) || err.Error() != want {
		t.Errorf("got %q, want %q", err, want)
	}
}
