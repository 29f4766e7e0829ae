# The image for both StatefulSets. Build it in a directory that has the result of `npm pack`.
FROM node:22-slim
COPY waymark-*.tgz /tmp/
RUN npm install --global /tmp/waymark-*.tgz
USER 1000
ENTRYPOINT ["waymark"]
