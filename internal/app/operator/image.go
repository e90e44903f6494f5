package operator

import (
	"cmp"
	"strings"
)

const (
	// EnvOwnImage is Options.OwnImage. The manifests set it. It is no flag, because they may be
	// used with an older operator, which would refuse one.
	EnvOwnImage = "WORKPULLING_OPERATOR_IMAGE"
	// EnvBuiltSidecarImage is Options.BuiltSidecarImage. hack/release sets it in the operator's
	// image, so that reused Helm values cannot pair images of different builds.
	EnvBuiltSidecarImage = "WORKPULLING_BUILT_SIDECAR_IMAGE"
)

// sidecarImage returns the image of producers and workers. The built one is used only if the
// operator comes from the same repository, because a mirror may hold the operator's image alone.
func (o Options) sidecarImage() string {
	if o.RuntimeImage == o.OwnImage && repositoryOf(o.OwnImage) == repositoryOf(o.BuiltSidecarImage) {
		return cmp.Or(o.SidecarImage, o.BuiltSidecarImage)
	}
	return cmp.Or(o.SidecarImage, o.RuntimeImage)
}

// repositoryOf removes the tag and the digest from the name of an image.
func repositoryOf(image string) string {
	image, _, _ = strings.Cut(image, "@")
	if colon := strings.LastIndex(image, ":"); colon > strings.LastIndex(image, "/") {
		return image[:colon]
	}
	return image
}
