#!/bin/bash
# Follows the guide's section on Docker Compose, while a client posts to each published port in turn.
source "$(dirname "$0")/steps.sh"
rm -rf /lab/deploy && cp -R /opt/deploy /lab/deploy && cd /lab/deploy
echo "QUORATE_SECRET=$(openssl rand -hex 32)" >.env
node /opt/suite/inside/writer.mjs visits http://127.0.0.1:808{1,2,3} &
trap "kill $!; docker compose down --volumes --remove-orphans >>$log 2>&1" EXIT
writer=127.0.0.1:9000

up() { docker compose up --wait --wait-timeout 120 "$@"; }
members() { docker compose exec -T app-1 quorate member list; }
start() { up --build && await 60 writing && : >"$window"; }
release() { echo "// $RANDOM" >>app.mjs; }
update_each() { release && up --build app-1 && up --build app-2 && up --build app-3; }
update_all() { release && up --build; }
cycle() { docker compose "$@" && up; }
lose_volume() { docker compose rm --stop --force app-3 && docker volume rm deploy_data-3 && up && members; }
grow() {
  cat >compose.override.yaml <<END
services:
  app-4: { extends: { file: compose.yaml, service: app-1 }, ports: !reset [], volumes: ["data-4:/data"] }
  app-5: { extends: { file: compose.yaml, service: app-1 }, ports: !reset [], volumes: ["data-5:/data"] }
volumes: { data-4: {}, data-5: {} }
END
  up && members
}
shrink() { rm compose.override.yaml && up --remove-orphans && members; }

step "first start" start
step "a release, one service at a time" update_each
step "a release, all services together" update_all
step "down and up" cycle down
step "kill all and up" cycle kill
step "lose one volume" lose_volume
step "add two services" grow
step "remove them again" shrink
finish
