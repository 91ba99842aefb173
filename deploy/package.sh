#!/usr/bin/env bash
# Makes the Debian packages, a tarball and SHA256SUMS from binaries that are already built for this host.
# Requires dpkg-dev and help2man. --for-tests strips the binaries, and omits the tarball, the compression and the
# versions of the required libraries.
set -euo pipefail
umask 022

fail() {
    echo "$0: $*" >&2
    exit 1
}

case "$#:${3:-}" in
2:) compression=xz ;;
3:--for-tests) compression=none ;;
*) fail "usage: $0 BINARY_DIR OUTPUT_DIR [--for-tests]" ;;
esac
for tool in dpkg-shlibdeps help2man; do
    command -v "$tool" >/dev/null || fail "$tool is not installed; see docs/operate/INSTALL.md#build-packages"
done
for program in unum unumd; do
    [ -x "$1/$program" ] || fail "$1/$program is not an executable; build it first"
done
version=$("$1/unumd" --version | cut -d' ' -f2)
[ "$("$1/unum" --version)" = "unum $version" ] || fail "unum and unumd in $1 have different versions"
mkdir -p "$2"
out=$(realpath "$2")
root=$(realpath "$(dirname "$0")/..")
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

# The tarball's contents. The packages take their files from here.
name=unum-$version-linux-$(uname -m)
tree=$stage/$name
install -D -t "$tree/bin" "$1/unum" "$1/unumd"
[ $compression != none ] || strip "$tree"/bin/*
"$root/deploy/copy-manual.sh" "$stage/manual"
cp -rT "$stage/manual" "$tree"
install -Dm644 -t "$tree/etc" "$root/deploy/debian/unum-server/unumd.toml" "$root"/client/src/bin/unum/systemd/*
install -Dm644 -t "$tree/share/unum" "$root/deploy/prometheus/alerts.yml" "$root"/deploy/grafana/*.json
mkdir "$tree/share/completions"
for shell in bash zsh fish; do
    "$tree/bin/unum" completions "$shell" >"$tree/share/completions/unum.$shell"
done

man=$tree/share/man/man1
"$tree/bin/unum" man "$man"
# --help shows the values of environment variables, which must not get into the pages.
server_page() {
    local page=unumd${1:+-$1}
    env -i PATH="$tree/bin:$PATH" help2man --no-info --source "unumd $version" --name "$2" \
        --version-string "$version" --help-option "$1 --help" unumd |
        sed -e "/^\.TH /s/UNUMD/${page^^}/" -e "/^\.SH NAME/{n;s/^unumd/$page/}" >"$man/$page.1"
}
server_page "" "the Unum server"
"$tree/bin/unumd" --help | sed -n '/^Commands:/,/^$/s/^  //p' | while read -r command summary; do
    [ "$command" = help ] || server_page "$command" "$summary"
done

files=()
if [ $compression != none ]; then
    files+=("$name.tar.gz")
    tar -C "$stage" --owner=0 --group=0 --sort=name -czf "$out/$name.tar.gz" "$name"
fi

# put PACKAGE DIRECTORY FILE...
put() { install -Dm644 -t "$stage/$1/$2" "${@:3}"; }

put_assets() {
    put unum usr/share/man/man1 "$man"/unum.1 "$man"/unum-*
    put unum usr/share/fish/vendor_completions.d "$tree/share/completions/unum.fish"
    install -Dm644 "$tree/share/completions/unum.bash" "$stage/unum/usr/share/bash-completion/completions/unum"
    install -Dm644 "$tree/share/completions/unum.zsh" "$stage/unum/usr/share/zsh/vendor-completions/_unum"
    put unum lib/systemd/system "$tree/etc/unum-render@.service"
    install -Dm600 -t "$stage/unum/etc" "$tree/etc/unum-agent.env"
    put unum-server usr/share/man/man1 "$man"/unumd*
    put unum-server usr/share/unum "$tree"/share/unum/*
    put unum-server etc/unum "$tree/etc/unumd.toml"
}

# build PACKAGE PROGRAM UNIT
build() {
    local dir=$stage/$1 sources=$root/deploy/debian architecture libraries=libc6 script
    architecture=$(dpkg --print-architecture)
    mkdir -p "$dir/DEBIAN" "$dir/usr/bin" "$dir/usr/share/doc"
    ln "$tree/bin/$2" "$dir/usr/bin/"
    put "$1" lib/systemd/system "$tree/etc/$3"
    cp -r "$stage/manual" "$dir/usr/share/doc/$1"
    cp "$tree/LICENSE" "$dir/usr/share/doc/$1/copyright"
    gzip -9n "$dir"/usr/share/man/man1/*
    for script in "$1/postinst" prerm postrm; do
        sed -e "/^#DEBHELPER#/r $sources/postinst.systemd" -e '/^#DEBHELPER#/d' "$sources/$script" |
            sed "s/@UNIT@/$3/" | install /dev/stdin "$dir/DEBIAN/${script#*/}"
    done
    (cd "$dir" && find etc -type f -printf '/%p\n') >"$dir/DEBIAN/conffiles"
    if [ $compression != none ]; then
        # dpkg-shlibdeps runs only in a source package.
        install -D /dev/null "$stage/debian/control"
        libraries=$(cd "$stage" && dpkg-shlibdeps -O "$dir/usr/bin/$2")
    fi
    {
        sed "s/^Depends: /&${libraries#shlibs:Depends=}, /" "$sources/$1/control"
        echo "Version: $version-1"
        echo "Architecture: $architecture"
        echo "Maintainer: ${DEB_MAINTAINER:-The Unum project}"
        echo "Installed-Size: $(du -sk --apparent-size "$dir" | cut -f1)"
    } >"$dir/DEBIAN/control"
    files+=("$1_$version-1_$architecture.deb")
    dpkg-deb --root-owner-group "-Z$compression" --build "$dir" "$out/${files[-1]}" >/dev/null
}

put_assets
build unum unum unum-agent.service
build unum-server unumd unumd.service

cd "$out"
sha256sum "${files[@]}" | tee SHA256SUMS
