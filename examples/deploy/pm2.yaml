# Four workers on one machine: pm2 start pm2.yaml
apps:
  - name: app
    script: app.mjs
    exec_mode: cluster
    instances: 4
    # A reload stops an old worker only when its replacement is ready, or after listen_timeout.
    wait_ready: true
    listen_timeout: 60000
    # The default of 1.6 seconds is too short to finish requests and close the store.
    kill_timeout: 45000
    env:
      PORT: "8080"
      # Keep the data outside the release directory. PM2's user must be able to write here.
      QUORATE_DATA: /var/lib/app/quorate
      # On several machines, replace this with QUORATE_DISCOVER, QUORATE_MIN_VOTERS and QUORATE_SECRET, as in app.service.
      SINGLE_MACHINE: "true"
