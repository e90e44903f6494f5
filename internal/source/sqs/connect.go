// Package sqs reads a standard or FIFO queue of Amazon SQS.
package sqs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/smithy-go"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
)

// New returns the adapter for a queue.
func New(config runtimeconfig.SQSSource) source.Open {
	return func(ctx context.Context, settings source.Settings) (source.Reader, error) {
		queue, err := queueOf(config)
		if err != nil {
			return nil, err
		}
		if queue.fifo && !settings.Strict {
			return nil, source.ErrNeedsStrict
		}
		identity, err := identityOf(ctx, queue.region, settings.Files)
		if err != nil {
			return nil, err
		}
		client, err := httpClientOf(queue.endpoint, settings.Files)
		if err != nil {
			return nil, err
		}
		r := &reader{
			queue: queue, identity: identity, maxPayload: settings.MaxPayload, held: map[string]*receipt{}, hangUp: client.CloseIdleConnections,
			client: sqs.New(sqs.Options{Region: queue.region, BaseEndpoint: &queue.endpoint, Credentials: identity.provider, HTTPClient: client}),
		}
		if _, err := r.Depth(ctx); err != nil {
			r.Close()
			return nil, err
		}
		return r, nil
	}
}

type queue struct {
	url, region, endpoint string
	// path is /<account>/<name>, which is the same at every endpoint.
	path string
	fifo bool
}

// regionLabel finds the region in hosts such as sqs.eu-west-1.amazonaws.com,
// eu-west-1.queue.amazonaws.com and vpce-1.sqs.eu-west-1.vpce.amazonaws.com.
var regionLabel = regexp.MustCompile(`(?:^|\.)([a-z]+(?:-[a-z]+)+-\d+)\.(?:queue\.|vpce\.)?(?:amazonaws\.|api\.)`)

func queueOf(config runtimeconfig.SQSSource) (queue, error) {
	address, err := url.Parse(config.QueueURL)
	if err != nil || address.Host == "" || strings.Trim(address.Path, "/") == "" {
		return queue{}, fmt.Errorf("%w: spec.sqs.queueURL must look like https://sqs.eu-west-1.amazonaws.com/123456789012/orders", source.ErrMisconfigured)
	}
	q := queue{
		url: strings.TrimSuffix(config.QueueURL, "/"), path: strings.TrimSuffix(address.Path, "/"),
		region: config.Region, endpoint: cmp.Or(config.Endpoint, address.Scheme+"://"+address.Host),
	}
	q.fifo = strings.HasSuffix(q.path, ".fifo")
	if match := regionLabel.FindStringSubmatch(address.Host); match != nil {
		q.region = cmp.Or(q.region, match[1])
	} else if address.Host == "queue.amazonaws.com" {
		q.region = cmp.Or(q.region, "us-east-1")
	}
	if q.region == "" {
		return queue{}, fmt.Errorf("%w: spec.sqs.queueURL names no region; set spec.sqs.region", source.ErrMisconfigured)
	}
	return q, nil
}

type identity struct {
	provider aws.CredentialsProvider
	// missing says that the source runs in a pod that was given no credentials. The SDK then tries the
	// node's role.
	missing bool
}

// explain adds the remedy for a missing identity to a refusal.
func (i identity) explain(err error) error {
	if !i.missing || !errors.Is(err, source.ErrCredentials) {
		return err
	}
	return source.WithRemedy(fmt.Errorf("no workload identity was injected into the pod: %w", err),
		"give the source's ServiceAccount a role and then delete the pod, because EKS injects an identity only into a new pod, or set spec.credentialsSecretRef")
}

// identityOf returns the keys of the Secret. Only a source without a Secret uses the pod's identity.
func identityOf(ctx context.Context, region string, files source.Files) (identity, error) {
	id, idErr := files.Secret("AWS_ACCESS_KEY_ID")
	key, keyErr := files.Secret("AWS_SECRET_ACCESS_KEY")
	token, tokenErr := files.Secret("AWS_SESSION_TOKEN")
	if err := errors.Join(idErr, keyErr, tokenErr); err != nil {
		return identity{}, err
	}
	if id != "" && key != "" {
		return identity{provider: credentials.NewStaticCredentialsProvider(id, key, token)}, nil
	}
	// The kubelet keeps entries that begin with two dots also in the volume of an absent Secret.
	entries, _ := os.ReadDir(files.SecretDir)
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), "..") {
			return identity{}, fmt.Errorf("%w: the Secret needs the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", source.ErrMisconfigured)
		}
	}
	config, err := awsconfig.LoadDefaultConfig(ctx, awsconfig.WithRegion(region))
	if err == nil {
		_, err = config.Credentials.Retrieve(ctx)
	}
	given := cmp.Or(os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"), os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI"), os.Getenv("AWS_ACCESS_KEY_ID"))
	own := identity{provider: config.Credentials, missing: given == "" && os.Getenv("KUBERNETES_SERVICE_HOST") != ""}
	if err != nil {
		return identity{}, own.explain(fmt.Errorf("%w: the source has neither a Secret nor a working workload identity: %w", source.ErrCredentials, err))
	}
	return own, nil
}

func httpClientOf(endpoint string, files source.Files) (*http.Client, error) {
	tlsConfig, err := files.TLS()
	if err != nil {
		return nil, err
	}
	transport := awshttp.NewBuildableClient().GetTransport()
	transport.MaxIdleConnsPerHost = 2 * source.MaxBatch / maxEntries
	if tlsConfig != nil {
		if !strings.HasPrefix(endpoint, "https://") {
			return nil, fmt.Errorf("%w: the source has TLS certificates, so its address must begin with https://", source.ErrMisconfigured)
		}
		transport.TLSClientConfig = tlsConfig
	}
	return &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}, nil
}

// codeOf returns the service's error code without the prefix of its older protocol, or "".
func codeOf(err error) string {
	var reply smithy.APIError
	if !errors.As(err, &reply) {
		return ""
	}
	return strings.TrimPrefix(reply.ErrorCode(), "AWS.SimpleQueueService.")
}

func isDenied(err error) bool { return strings.HasPrefix(codeOf(err), "AccessDenied") }

// classify wraps the error of package source that fits a reply of the service.
func classify(err error) error {
	response, answered := errors.AsType[*awshttp.ResponseError](err)
	if reply, ok := errors.AsType[smithy.APIError](err); ok {
		// The SDK's text has the request's id, which would change the source's status at each try.
		if call, ok := errors.AsType[*smithy.OperationError](err); ok {
			err = fmt.Errorf("%s: %w", call.OperationName, reply)
		}
	}
	switch code := codeOf(err); {
	case code == "QueueDoesNotExist" || code == "NonExistentQueue":
		return fmt.Errorf("%w: %w", source.ErrNotFound, err)
	case code == "InvalidAddress":
		return fmt.Errorf("%w: correct spec.sqs.queueURL: %w", source.ErrMisconfigured, err)
	case strings.Contains(code, "Throttl") || code == "OverLimit": // these can have status 403 too
		return err
	case isDenied(err), strings.HasPrefix(code, "ExpiredToken"), strings.HasPrefix(strings.ToLower(code), "kms"),
		code == "UnrecognizedClientException", code == "InvalidSignatureException",
		answered && (response.HTTPStatusCode() == http.StatusForbidden || response.HTTPStatusCode() == http.StatusUnauthorized):
		return fmt.Errorf("%w: %w", source.ErrCredentials, err)
	}
	return err
}
