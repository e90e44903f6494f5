#!/usr/bin/env bash
# host-image.sh NAME:TAG ARCHIVE ITEM… writes an image for `cluster load-image` from files of this machine, so that tests need
# neither a registry nor Docker. The image runs as user 65532 in /app, and has no entry point. An ITEM is one of:
#
#   python       the Python of sdk/conda-packages.txt in /usr/local, with the SDK and without the development tools
#   python-newest  the same of sdk/conda-packages-newest.txt, which has psycopg
#   PROGRAM      a program of the PATH, in /usr/bin
#   /PATH        a file or directory, at the same path
#   FROM=/PATH   a file or directory, at another path
#
# Shared libraries come along. Example: hack/host-image.sh words.invalid/app:test app.tar python node sleep examples/node=/app
set -euo pipefail
umask 022

name=$1 archive=$2 root=$(dirname "$0")/.. conda=
shift 2
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
image=$stage/image
mkdir -p "$image/app" "$image/tmp"

# add FROM TO [TAR OPTION…] copies a file or directory, and notes the libraries that it needs.
add() {
	local from=$1 to=$image$2 file
	shift 2
	if [ -d "$from" ]; then
		mkdir -p "$to"
		tar -C "$from" -ch "$@" . | tar -C "$to" -xv --quoting-style=literal | { grep '\.so$' || true; } >"$stage/files"
	else
		install -D "$from" "$to"
		echo >"$stage/files"
	fi
	while read -r file; do
		ldd "$from${file#.}" 2>/dev/null | grep -o '/[^ ]*' >>"$stage/libraries" || true # ldd fails on scripts and data
	done <"$stage/files"
}

touch "$stage/libraries"
for item in "$@"; do
	case $item in
	python | python-newest)
		conda=$(dirname "$("$root/hack/conda-tool.sh" "$root/sdk/conda-packages${item#python}.txt")")
		library=$(cd "$conda" && echo lib/python3.??)
		add "$conda/bin/python" /usr/local/bin/python
		ln -s python "$image/usr/local/bin/python3"
		add "$conda/$library" "/usr/local/$library" --exclude={'*mypy*',pip,setuptools,_pytest,pygments,celery,kombu,'boto*'} \
			--exclude={'config-3*',ensurepip,idlelib,'*tkinter*',lib2to3,pydoc_data,'*.c'}
		add "$root/sdk/python/src" "/usr/local/$library/site-packages"
		;;
	*=/*) add "${item%%=*}" "${item#*=}" ;;
	/*) add "$item" "$item" ;;
	*)
		program=$(type -P "$item") || { echo "host-image.sh: $item is not in the PATH" >&2 && exit 1; }
		add "$program" "/usr/bin/$item"
		;;
	esac
done
xargs -r realpath --no-symlinks <"$stage/libraries" | sort -u | while read -r library; do
	# Conda's programs find their libraries by a relative path, so those move with them.
	install -D "$library" "$image${library/#${conda:-/usr/local}//usr/local}"
done
chmod -R a+rX "$image"
chmod 1777 "$image/tmp"

tar -C "$image" --owner=0 --group=0 -cf "$stage/layer.tar" .
cat >"$stage/config.json" <<END
{"architecture": "$(go env GOHOSTARCH)", "os": "linux",
 "config": {"User": "65532", "WorkingDir": "/app", "Env": ["PATH=/usr/local/bin:/usr/bin:/bin", "LANG=C.UTF-8"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <"$stage/layer.tar" | cut -d' ' -f1)"]}}
END
echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$name\"], \"Layers\": [\"layer.tar\"]}]" >"$stage/manifest.json"
tar -C "$stage" -cf "$archive" manifest.json config.json layer.tar
