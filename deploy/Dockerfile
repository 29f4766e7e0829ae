# The image for both StatefulSets. Build it in a directory that has the result of `npm pack`.
# Give `docker run` the flag `--stop-timeout 45`, because a shutdown may need more than 10 s.
FROM node:22-slim
# Chooses among several tarballs. The default takes any version, but not that of waymark-broker.
ARG VERSION=[0-9]*
# The SDKs for gs:// or azblob://: "google-auth-library", or "@azure/storage-blob @azure/identity".
ARG PACKAGES=
COPY waymark-${VERSION}.tgz /tmp/
RUN set -- /tmp/waymark-*.tgz; \
  [ $# = 1 ] || { echo "Choose one of $* with --build-arg VERSION=" >&2; exit 1; }; \
  npm install --global "$1" $PACKAGES
USER 1000
ENTRYPOINT ["waymark"]
