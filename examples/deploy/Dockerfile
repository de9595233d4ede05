# The packages are not on npm yet. Pack them into this folder first, from the root of a clone:
#   npm ci && npm run pack -- examples/deploy
FROM node:26-slim
WORKDIR /app
COPY *.tgz ./
RUN npm install --no-audit --no-fund ./*.tgz
COPY app.mjs ./
# A new named volume inherits this owner. The folder must stay empty, or all replicas would start as copies of one member.
RUN install -d -o node -g node /data
# The same image runs `quorate serve`, and the on-call commands, which find the store through QUORATE_DATA.
ENV QUORATE_DATA=/data/quorate
ENV PATH=/app/node_modules/.bin:$PATH
# Kubernetes can verify runAsNonRoot only for a numeric user. This one is "node".
USER 1000:1000
# The exec form lets Node.js receive SIGTERM. A shell would not forward it.
CMD ["node", "app.mjs"]
