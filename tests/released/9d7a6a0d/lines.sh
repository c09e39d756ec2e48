holdfast agent --config a.toml
holdfast agent --config a.toml --replace
holdfast apply -f a.yaml
holdfast apply -f a.yaml --file b.toml --dry-run=client --exit-code
holdfast apply -f - --dry-run server --if-revision 0
holdfast audit export
holdfast audit export --actor ada --kind verdict.* --out a.jsonl --request 6f9619ff-8b86-d011-b42d-00c04fc964ff --service pay/shop --since 1h30m --until 2026-01-31T14:00:00Z
holdfast audit search
holdfast audit search --limit 7 --newest-first --service shop
holdfast audit tail
holdfast audit tail --last 5 -f --kind service.applied
holdfast audit verify
holdfast audit verify --first 1 --last 9
holdfast ca init --cluster prod
holdfast ca init --cluster prod --days 30 --dir pki
holdfast ca issue agent eu-1 --address 10.0.0.1 --address 2001:db8::1 --dns eu-1.example.test --days 30 --dir pki --out .
holdfast ca issue user ada
holdfast ca issue workload deployer
holdfast check run shop http
holdfast check run shop http eu-1 --debug --exit-code -f a.yaml --allow-loopback --allow 10.0.0.0/8 --deny 10.9.0.0/16
holdfast check-config a.toml
holdfast check-config a.toml --syntax-only
holdfast cluster add --id 4 --name eu-4 --region eu --peer 10.0.0.4:7443 --api 10.0.0.4:7444
holdfast cluster members
holdfast cluster promote eu-4 --yes
holdfast cluster remove 4 --yes
holdfast cluster status --exit-code
holdfast cluster transfer-leader
holdfast cluster transfer-leader eu-1 --yes
holdfast completion bash
holdfast completion zsh
holdfast demo --once -o json
holdfast dns answer www.example.test
holdfast dns answer www.example.test AAAA --client 192.0.2.0/24 --turn 3 --explain
holdfast dns dump --zone example.test
holdfast dns propagation shop.example.test
holdfast dns propagation shop.example.test AAAA --resolver 9.9.9.9 --resolver 127.0.0.1:5353 --follow --exit-code
holdfast dns ttl list
holdfast dns ttl lower shop --for 1h --reason move
holdfast dns ttl lower shop.example.test --for 1h --to 10s --reason move --detach
holdfast dns ttl restore shop --reason moved
holdfast doctor --exit-code --quick --names 0
holdfast endpoint deregister shop eu-3 --yes
holdfast endpoint heartbeat shop eu-3 beat
holdfast endpoint heartbeat shop eu-3 beat --every 2s --once
holdfast endpoint register shop eu eu-3 [2001:db8::1]:80
holdfast endpoint register shop eu eu-3 10.0.0.3:80 --weight 5
holdfast events
holdfast events --follow --last 0 --service shop
holdfast explain pay/shop --client 192.0.2.7 --stale
holdfast export
holdfast export --namespace pay
holdfast override clear 77
holdfast override clear 77 --reason done
holdfast override list --service shop --stale
holdfast override set shop --drain endpoint/eu-1 --for 30m --reason broken
holdfast override set shop --force-down pool/eu --for 30m --reason broken
holdfast override set shop --force-up endpoint/eu-1 --for 30m --reason mistaken
holdfast override set shop --pin eu --for 30m --reason maintenance
holdfast pause --for 10m --reason storm
holdfast resume
holdfast resume --reason over
holdfast secret new-key seal.key
holdfast service apply -f a.yaml --if-revision 12
holdfast service delete shop --if-revision 12 --yes
holdfast service explain shop --client 192.0.2.0/24
holdfast service get shop --stale
holdfast service get shop --manifest toml
holdfast service list --namespace pay -o csv
holdfast settings set --ttl-floor 10s --warm-up 5s --window 1h --max-moves none
holdfast settings set --max-moves 50
holdfast settings show
holdfast status
holdfast status --namespace pay --stale --exit-code -o wide
holdfast status --endpoint 127.0.0.1:7444,127.0.0.1:7544 --plaintext --timeout 500ms --request-id 6f9619ff-8b86-d011-b42d-00c04fc964ff
holdfast --context context.toml --ca ca.pem --cert ada.pem --key ada.key -o yaml status
holdfast tsig add key.example.test
holdfast tsig add key.example.test --algorithm hmac-sha512 --secret-file secret --replace
holdfast tsig list --stale
holdfast tsig remove key.example.test --yes
holdfast version -o json
holdfast zone delete example.test --yes
holdfast zone dnssec disable example.test --resolver 127.0.0.1 --force gone
holdfast zone dnssec ds example.test
holdfast zone dnssec enable example.test
holdfast zone dnssec rollover abandon example.test
holdfast zone dnssec rollover finish example.test --resolver 127.0.0.1:5353 --force gone
holdfast zone dnssec rollover start example.test
holdfast zone dnssec status example.test
holdfast zone export example.test --stale
holdfast zone get example.test --manifest yaml --stale
holdfast zone import example.test.zone --zone example.test --dry-run
holdfast zone list --stale
holdfast access can-i declare service shop --as user:ann --group oncall
holdfast access can-i order service/shop
holdfast access list --stale
holdfast access unused --since 30d
holdfast alert list
holdfast alert list --all --label service=shop --stale
holdfast alert show ServiceDown/shop --stale
holdfast alert ack ServiceDown/shop --comment mine
holdfast alert ack ServiceDown/shop --comment mine --withdraw
holdfast alert route --explain severity=critical service=shop
holdfast alert route --explain severity=critical --file a.yaml --set A=b --variables
holdfast alert notifications --retry chat
holdfast alert notifications --stale
holdfast alert test severity=critical
holdfast alert test-receiver chat
holdfast apply -f a.yaml --reason move --ticket OPS-1 --confirm-within 10m --owner team-pay --take-over --prune --prune-any --set A=b --variables
holdfast change begin deploy --service shop --author ci --link https://ci.example/1 --region eu --ticket OPS-1 --reason fix --rollback revert
holdfast change end 77
holdfast change list --stale
holdfast delete service shop --if-revision 12 --reason gone --ticket OPS-1 --confirm-within 10m
holdfast diff -f a.yaml --exit-code
holdfast diff service shop --revision 12
holdfast freeze add peak --match namespace=shop --risk medium --start 2027-12-15T00:00 --for 14d --reason peak --ask ann --dry-run
holdfast freeze end peak
holdfast freeze list --stale
holdfast freeze waive peak --approved-by ann --for 1h --match service=cart
holdfast get role night --manifest json --stale
holdfast history service shop
holdfast incident open broken --service shop --severity critical --since 10m
holdfast incident note 77 found --status identified --severity warning --title slow --public
holdfast incident approve 77 78
holdfast incident role 77 commander ann
holdfast incident close 77 over --public
holdfast incident export 77 --stale
holdfast incident list --all --stale
holdfast incident handoff
holdfast list silence --stale
holdfast maintenance add racks --match region=eu --effect mute --start 2027-03-28T02:30 --for 2h --repeat FREQ=WEEKLY --reason racks --public-title Racks --public-text slower --dry-run
holdfast maintenance calendar
holdfast maintenance end racks
holdfast maintenance list --stale
holdfast maintenance show racks
holdfast override set shop --pin eu --for 30m --reason maintenance --ticket OPS-1 --dry-run
holdfast pause --region eu --for 10m --reason storm --ticket OPS-1
holdfast pause --service shop --for 10m --reason storm
holdfast resume --region eu
holdfast resume --service shop --reason over
holdfast rollback service shop --to 12 --reason bad --ticket OPS-1 --confirm-within 10m
holdfast schema
holdfast silence add quiet --match service=shop --for 1h --comment racks --dry-run
holdfast silence end quiet
holdfast silence list --stale
holdfast apply -f a.yaml --dry-run=client --strict
holdfast zone diff db.zone --exit-code
holdfast alert ack ServiceDown/shop ServiceDown/web --comment mine
holdfast alert ack --label service=shop --label region=eu --comment mine
holdfast alert ack ServiceDown/shop --group --comment mine
holdfast alert ack --group=pager ServiceDown/shop --comment mine
holdfast freeze waive peak --for 2h --match service=shop
holdfast slo list --service shop --condition at_risk --exit-code
holdfast slo show shop-up --points 28 --window month
holdfast slo events shop-requests --total 1200 --bad 3 --at 1m
holdfast exclusion add storm --match service=shop --type force_majeure --from 2h --reason power
holdfast exclusion approve storm
holdfast gate check eu/shop --risk high --security --require-healthy
holdfast gate waive shop-up --for 2h --reason hotfix
holdfast incident note 812 --template identified --title Orders --public
holdfast report --period 2027-Q1 --time-zone Europe/Paris --team payments --out q1.html
holdfast report --service shop --service web --audit a.jsonl --format md
holdfast report verify q1.html --audit a.jsonl -o json
holdfast slo simulate shop-availability --target 99.95 --window 7d --threshold 99
holdfast slo import a.yaml b.yaml --prometheus https://prometheus.example.test
holdfast slo export --openslo
holdfast coverage --tier 0 --tier 1 --fail-under 90 -o json
holdfast policy replay -f shop.yaml --since 30d --lose eu --exit-code
holdfast policy replay -f shop.yaml --audit a.jsonl --before old.yaml
holdfast ui --port 0
holdfast check-config a.toml -o json
holdfast ca issue agent a1 --address 10.0.0.1 --dns a1.example.test
holdfast status --exit-code --plaintext --endpoint 127.0.0.1:7444
holdfast apply -f a.yaml -f b.toml --dry-run=client
holdfast apply -f a.yaml b.yaml c.yaml --exit-code
holdfast diff -f a.yaml b.yaml --exit-code
holdfast diff service shop --revision 812
holdfast get service shop --manifest yaml
holdfast apply -f - --dry-run=server --exit-code
holdfast export --namespace eu
holdfast get role night
holdfast list bindings -o json
holdfast delete binding shop-team --if-revision 7 --yes
holdfast delete binding ops --confirm-within 10m --reason moved --yes
holdfast service delete shop --confirm-within 10m --yes
holdfast zone delete example.test --confirm-within 10m --ticket OPS-1 --yes
holdfast rollback binding ops --confirm-within 10m
holdfast zone import db.zone --zone example.test --if-revision 3 --confirm-within 10m
holdfast access can-i order service/shop --as user:ada --group oncall
holdfast service list --namespace eu -o csv
holdfast service explain shop -o wide
holdfast explain eu/shop
holdfast service delete shop --yes
holdfast service impact shop -o json
holdfast service impact --diagram mermaid
holdfast service owners --exit-code -o csv
holdfast zone get example.test
holdfast zone dnssec rollover finish example.test --resolver 127.0.0.1 --force gone
holdfast zone dnssec rollover abandon example.test --resolver 127.0.0.1 --force gone
holdfast tsig add key.example.test --algorithm hmac-sha512
holdfast endpoint register shop eu e3 10.0.0.3:80 --weight 5
holdfast endpoint register shop eu e4 [2001:db8::1]:80
holdfast endpoint deregister shop e3 --yes
holdfast endpoint heartbeat shop e3 beat --every 2s
holdfast check run shop http e1 --debug
holdfast override set shop --force-down endpoint/e1 --for 30m --reason broken
holdfast override set shop --drain pool/eu --for 30m --reason racks --ticket OPS-7 --dry-run
holdfast alert list --all --label service=shop --label severity=critical
holdfast alert show ServiceDown/eu/shop
holdfast alert ack ServiceDown/eu/shop --comment mine
holdfast alert ack ServiceDown/eu/shop --withdraw
holdfast alert route --explain severity=critical -f told.yaml
holdfast alert notifications --retry pager
holdfast alert test severity=critical service=shop
holdfast alert test-receiver pager
holdfast silence add switch --match region=eu --for 2h --comment switch --dry-run
holdfast silence add switch --match region=eu --for 2h --reason switch
holdfast alert ack ServiceDown/eu/shop --reason mine
holdfast maintenance add racks --match pool=eu --effect drain --for 2h --comment racks
holdfast freeze add peak --for 14d --comment christmas --ask releases
holdfast unpause --region eu
holdfast silence list
holdfast silence end switch
holdfast maintenance add racks --match pool=eu --effect drain --effect mute --for 2h --reason racks
holdfast maintenance add nights --for 8h --repeat FREQ=DAILY --reason night --dry-run
holdfast maintenance list
holdfast freeze add peak --risk medium --for 14d --reason christmas --ask releases
holdfast freeze list
holdfast incident open outage --service shop --service web --severity critical --since 30m
holdfast incident list --all
holdfast incident note 812 found --status identified --severity error --title Orders --public
holdfast incident approve 812 830
holdfast incident role 812 commander ann
holdfast incident role 812 commander
holdfast incident followup add 812 uplink --owner ben --due 2027-01-15
holdfast incident followup done 812 840
holdfast incident close 812 replaced --public
holdfast incident export 812 -o json
holdfast incident postmortem 812 --template own.md
holdfast incident postmortem 812 --status in_review --owner ben
holdfast incident followup list --overdue
holdfast incident handoff --since 12h
holdfast change begin release --service shop --author ann --link https://ci.example/812
holdfast change end 812
holdfast pause --region eu --for 10m --reason storm --ticket OPS-7
holdfast pause --service eu/shop --for 10m --reason storm
holdfast cluster add --id 4 --name a4 --region eu --peer 10.0.0.4:7443 --api 10.0.0.4:7444
holdfast cluster remove a4 --yes
holdfast settings set --ttl-floor 10s --max-moves none
holdfast audit tail --last 5
holdfast audit search --service shop --kind verdict.* --since 1h --limit 7
holdfast audit export --out a.jsonl
holdfast dns answer www.example.test AAAA
holdfast events --follow --service shop
holdfast doctor --exit-code
holdfast status --request-id 6f9619ff-8b86-d011-b42d-00c04fc964ff --timeout 500ms
holdfast endpoint release db eu --yes
holdfast guard db eu --standby --heartbeat beat --signal INT --grace 2s -- postgres -D data
holdfast plan run db-away --dry-run
holdfast plan run db-away --reason fire --ticket OPS-7 --ungraceful --override-rule two --wait
holdfast plan check db-away --exit-code
holdfast plan status
holdfast plan status db-away --wait
holdfast plan approve 7 --override --reason accepted --wait
holdfast plan rollback 7 --yes
holdfast plan history db-away --stale
holdfast plan headroom shop us 120
holdfast region evacuate eu --to us --wave-size 50 --reason flood
holdfast region return eu --dry-run
holdfast override set shop --drain pool/eu --for 30m --reason racks --override-rule two-on
holdfast service approve shop --to us --reason checked --override-rule master
holdfast service unplace shop --reason rebuilt
holdfast switch off failovers --reason migration
holdfast hook test db --action lag --service shop --from eu --to us
holdfast agent join 10.1.0.1:7444 --token-file token --dir /etc/holdfast --data-dir data --dns 10.3.0.1:53 --http 127.0.0.1:7480 --start
holdfast ca list --dir pki --offline
holdfast ca renew --all --dir pki --days 90 --keep-key
holdfast ca renew eu-1 --new-key
holdfast ca rotate --dir pki --days 3650
holdfast ca revoke ada.pem --reason lost
holdfast ca revoke --name ada --reason left
holdfast secret new-key seal.key --add
holdfast secret status
holdfast secret rotate
holdfast secret retire f56bbdc33d16cafa --from seal.key --to former.key
holdfast access request operator --on service/shop --for 1h --reason incident
holdfast access approve 7 --reason checked
holdfast access deny 7 --reason needless
holdfast access revoke 7
holdfast access requests
holdfast access lockdown 7 --for 1h --reason breach
holdfast access lockdown --end --reason over
holdfast override new-key offline.key
holdfast override set shop --pin eu --for 1h --reason fire --offline-key offline.key --sign-to order --cluster prod
holdfast override deliver order --dry-run
holdfast override list --offline
holdfast override clear --service shop --offline-key offline.key --reason over
holdfast cluster token --name ap-1 --region ap --peer 10.3.0.1:7443 --api 10.3.0.1:7444 --for 1h --learner --dir pki --days 90 --out token
holdfast cluster token --name ap-1 --cancel
holdfast cluster restore a.backup b.backup --sealing-key seal.key --reason lost --pause 10m --without-older-audit
holdfast restore a.backup --identity identity.key --only service/shop --dry-run
holdfast backup create a.backup --to age12nmkt82e0ywzlw5fh9m9shhf8084r4y572e5ercw27gppp00syqsq2cxzm --sealed --require-quorum --overwrite
holdfast backup create b.backup --recipients recipients --since a.backup
holdfast backup create - --without-audit
holdfast backup verify a.backup b.backup --sealing-key seal.key --cluster prod
holdfast backup bundle keys.age /etc/holdfast --to age12nmkt82e0ywzlw5fh9m9shhf8084r4y572e5ercw27gppp00syqsq2cxzm
holdfast backup list --stale
holdfast backup status --exit-code
holdfast upgrade preflight --backup a.backup --identity identity.key --backup-within 12h --waive freezes
holdfast upgrade run --exec ./replace --to-version 0.2.0 --skip a2,a3 --wait 10m
holdfast audit tail --follow --cursor cursor --format syslog
holdfast audit checkpoint --out checkpoint.json
holdfast audit prove 7 --checkpoint checkpoint.json --out proof.json
holdfast audit prove --since checkpoint.json
holdfast audit verify --file a.jsonl --checkpoint checkpoints --ca ca.pem --allow-unsigned
holdfast audit verify --proof proof.json --ca ca.pem
holdfast audit retention show
holdfast audit retention set probe=400d --dry-run --reason policy
holdfast audit retention verify-archive archive.jsonl --audit a.jsonl
holdfast audit hold place --service shop --since 2026-01-31T14:00:00Z --until 2026-02-01T14:00:00Z --reason case
holdfast audit hold list
holdfast audit hold release 7 --reason closed
holdfast audit stream list
holdfast audit stream forget siem --reason replaced
holdfast region add eu
holdfast region list
holdfast region remove eu --agents
holdfast region rebuild eu --dry-run
holdfast region rebuild eu --confirm prod --reason lost
holdfast zone move eu.example.com --to eu --dry-run
holdfast zone move eu.example.com --to global --reclaim
holdfast zone owners --stale
holdfast wait-applied --all 7 --in eu
holdfast status --by-region
holdfast settings set --max-removed-percent 20 --panic-percent 80 --evacuate-by-others true
holdfast cluster token --name ap-1 --region ap --peer 10.3.0.1:7443 --api 10.3.0.1:7444 --roles prober,dns
holdfast audit verify --votes --file a.jsonl --ca ca.pem
holdfast demo --regions 3 --once
holdfast report --audit a.jsonl --group-audit eu=eu.jsonl
holdfast report verify q1.html --audit a.jsonl --group-audit eu=eu.jsonl
holdfast agent --dev
holdfast alert list -l team=payments
holdfast approval approve 812 --comment text
holdfast approval list
holdfast approval review 815 --comment text
holdfast approval show 812
holdfast audit retention set audit=7y probe=forever --archive required --reason policy
holdfast audit stream rewind syslog --from 1 --reason text --yes
holdfast backup bundle keys.age pki --recipients backup.pub
holdfast backup verify a.age b.age --identity me.key --sealing-key seal.key --cluster prod
holdfast ca revoke --name ns3 --reason text --dir pki --yes
holdfast check run shop web eu-1 --from a2 --debug
holdfast cluster recover
holdfast cluster recover --force-new-cluster --confirm prod --reason text
holdfast cluster restore first second --identity age.key --pause 1h --reason fire --yes
holdfast cluster restore prod.backup --sealing-key pki/seal.key --dry-run
holdfast confirm ID
holdfast dns providers
holdfast drain shop eu-1 --for 4h --reason text
holdfast drift list --owner platform --exit-code
holdfast drift release service/shop
holdfast drill list
holdfast drill list --runs
holdfast drill overdue --all
holdfast drill report weekly --wait
holdfast drill run db --reason text --yes --wait
holdfast drill sign first --comment text
holdfast drill verify first.jsonl --head text
holdfast endpoint register shop eu web-1 192.0.2.11:80 --lease 1m
holdfast explain shop --at 2026-01-31T14:05:00Z
holdfast export --at 30m
holdfast failback shop --emergency text --yes
holdfast failover shop --to us --for 1h --reason text --yes
holdfast failover shop --to us --lower-ttl --reason text
holdfast import blackbox blackbox.yml --module http_2xx --target https://shop.example.com/healthz
holdfast import gatus config.yaml --zone checks.example.com
holdfast import k8gb eu.yaml us.yaml
holdfast import route53 sets.json checks.json --no-zone
holdfast incident close 812 text --cause hardware
holdfast incident show 812
holdfast init --name ns1 --region eu
holdfast init --zone svc.example.com --region eu
holdfast join text --region us
holdfast page preview public --to preview
holdfast plan rollback shop-to-us --wait --yes
holdfast region evacuate eu --wave-size 50 --reason text --ticket OPS-7 --wait --yes
holdfast region return eu --reason text --wait --yes
holdfast report --period 2027-03 --vendor acme -o json
holdfast report sign q1.html
holdfast report verify q1.html --signature q1.html.sig --ca ca.pem
holdfast restore prod.backup --sealing-key seal.key --only service/shop --dry-run
holdfast resume --monitoring --reason text
holdfast service create shop --dns shop.test --pool main@eu=192.0.2.1:80,192.0.2.2:80 --check http:/up --watch-connection=false --interval 1s --ttl 5s --label team=pay --dry-run
holdfast service create shop --external --pool eu=127.0.0.2:8080 --pool us=127.0.0.3:8080 --check http:/ --interval 1s
holdfast status -l env=prod,team=payments
holdfast support-bundle support.tar.gz
holdfast switch on failovers --reason text
holdfast switchover db --to us --force --reason lost
holdfast token create batch-hosts --workload batch --allow read,report --on service/batch --for 90d
holdfast token list
holdfast token revoke --holder workload:batch --reason text
holdfast undrain shop eu-1
holdfast approval reject 815
holdfast cluster finalize-upgrade --yes
holdfast describe service shop
holdfast edit service shop
holdfast endpoint list
holdfast exclusion list
holdfast login
holdfast logout
holdfast openapi
holdfast plan list
