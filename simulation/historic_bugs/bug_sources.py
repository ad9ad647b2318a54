"""The source code of historic bugs: for each bug, the current text and the text with the bug.

`bug_table` describes the bugs, and `source_changes` applies the changes. Each current text must occur exactly once in
its module. When that code changes, `tests/simulation/test_source_changes.py` fails until the text here is adapted.
"""

from __future__ import annotations

from .source_changes import Change

BUG_SOURCES: dict[str, tuple[Change, ...]] = {
    "drop-requests-at-close": (
        Change(
            "transport.kafka.connection",
            "        self._table.lost(self)\n",
            "        self._table.lost(self)\n        self.drop_frames()\n",
        ),
    ),
    "compact-outside-isr": (
        Change(
            "actors.broker.cleaner",
            " or state is None or self._me not in state.isr:",
            " or state is None:",
        ),
    ),
    "hold-back-for-ever": (
        Change("actors.broker.refused_batches", "if ahead <= held:", "if ahead == held:"),
        Change(
            "actors.broker.refused_batches",
            "self._first[key] = (first, until, ahead)",
            "self._first[key] = (first, until, ahead if held < 0 else held)",
        ),
    ),
    "join-unchecked": (
        Change(
            "actors.replication.replica",
            "if max(progress.start, 0) < progress.leader_start:",
            "if progress.start < -1:",
        ),
    ),
    "records-above-unchecked": (
        Change(
            "actors.replication.leader_role",
            "return wanted.last_epoch < log.epochs.epoch_at(log.start)",
            "return False",
        ),
    ),
    "level-while-down": (
        Change(
            "actors.controller.level_changes",
            "for broker in sorted(image.brokers)}",
            "for broker in sorted(image.brokers) if image.may_lead(broker)}",
        ),
    ),
    "first-back-leads": (
        Change(
            "actors.metadata.elr_election",
            "return best.broker if enough else -1",
            "return best.broker",
        ),
    ),
    "commit-old-epoch": (
        Change(
            "actors.quorum.leader_state",
            "return max(present, end) if end > self.start else present",
            "return max(present, end)",
        ),
    ),
    "no-check-quorum": (
        Change(
            "actors.quorum.leader_state",
            "return [] if self.voters.is_majority(self.voters.keys() - silent) else silent",
            "return []",
        ),
    ),
    "divergence-is-progress": (
        Change(
            "actors.quorum.leader_state",
            "            self._reply(sender, fetch, part, ctx)\n            return False\n",
            "            self._reply(sender, fetch, part, ctx)\n"
            "            progress.end, progress.durable = wanted.offset, min(wanted.durable, wanted.offset)\n"
            "            return False\n",
        ),
        Change(
            "actors.replication.follower_fetches",
            "if leading.check(wanted) is None:",
            "if leading.check(wanted) is None or True:",
        ),
    ),
    "vote-before-durable": (
        Change(
            "actors.quorum.raft",
            "        self._persisted = self._write_state(ctx)\n",
            "        self._write_state(ctx)\n        self._persisted = Generation(0)\n",
        ),
    ),
    "read-uncommitted": (
        Change(
            "actors.broker.reads",
            "limit = replica.hw",
            "limit = replica.log.end",
        ),
    ),
    "sequences-before-append": (
        Change(
            "actors.broker.writes",
            "        if full:\n",
            "        if full:\n"
            "            from ...storage.records.batch import parse_header\n"
            "\n"
            "            replica.log.producers.apply(replace(parse_header(batch.batch.data), base_offset=replica.log.end))\n",
        ),
    ),
    "ack-before-replication": (
        Change(
            "actors.broker.writes",
            "        if request.acks == -1:\n",
            "        if request.acks == -1 and not leading.enough:\n",
        ),
    ),
    "forget-sequences": (
        Change(
            "actors.broker.writes",
            "return verdict",
            "return None",
        ),
    ),
    "no-lease": (
        Change(
            "actors.broker.served_partitions",
            "if not self._lifecycle.holds_lease(ctx.now):",
            "if False:",
        ),
        Change(
            "actors.broker.broker",
            "not (leading.enough and self.lifecycle.holds_lease(ctx.now))",
            "not leading.enough",
        ),
    ),
    "clean-beyond-hw": (
        Change(
            "actors.broker.cleaner",
            "    limit = min(hw, log.recovery_point, log.segments[-1].base)\n",
            "    limit = min(log.recovery_point, log.segments[-1].base)\n",
        ),
    ),
    "corruption-is-a-torn-tail": (
        Change(
            "actors.broker.replicas",
            "            point = None if self._recovery_points is None else self._recovery_points.get(key, 0)\n",
            "            point = None\n",
        ),
        Change(
            "actors.controller.partition_elections",
            "uncut = found is not None and not found.cut",
            "uncut = True",
        ),
    ),
    "forget-epoch-zero": (
        Change(
            "actors.broker.replicas",
            "        log = Log.open(ctx.disk, directory, topic_id, _settings(configs), recovered)\n",
            "        else:\n"
            "            from msgspec.structs import replace\n"
            "\n"
            "            recovered = replace(recovered, epochs=tuple(entry for entry in recovered.epochs if entry.epoch > 0))\n"
            "        log = Log.open(ctx.disk, directory, topic_id, _settings(configs), recovered)\n",
        ),
    ),
    "keep-recovery-point": (
        Change(
            "actors.broker.replicas",
            "if self._recovery_points.get(key, 0) <= offset:",
            "if True:",
        ),
    ),
    "unknown-epoch-passes": (
        Change(
            "actors.replication.leader_role",
            "if epoch != wanted.last_epoch or end < wanted.offset:",
            "if end < wanted.offset:",
        ),
    ),
    "ignore-divergence": (
        Change(
            "actors.replication.leader_role",
            "if epoch != wanted.last_epoch or end < wanted.offset:",
            "if False:",
        ),
    ),
    "miss-tombstones": (
        Change(
            "actors.replication.leader_role",
            "if wanted.offset < log.start or wanted.purged < log.purged > wanted.offset:",
            "if wanted.offset < log.start:",
        ),
    ),
    "any-broker-epoch": (
        Change(
            "actors.replication.follower_fetches",
            "if error is not _NONE:\n            ctx.send(sender, Fetched(fetch.id, error, 0, 0, []))",
            "if False:\n            ctx.send(sender, Fetched(fetch.id, error, 0, 0, []))",
        ),
    ),
    "fetch-without-epoch": (
        Change(
            "actors.replication.follower_fetches",
            "if wanted.leader_epoch != leading.epoch:",
            "if False:",
        ),
    ),
    "fenced-may-join": (
        Change(
            "actors.replication.follower_fetches",
            "return image.brokers[broker].epoch if image.may_lead(broker) else None",
            "return image.brokers[broker].epoch",
        ),
    ),
    "proposal-sent-once": (
        Change(
            "actors.replication.isr_proposals",
            '        """Send again."""\n',
            '        """Send again."""\n        return\n',
        ),
    ),
    "answers-of-other-epochs": (
        Change(
            "actors.replication.fetchers",
            "if part.leader_epoch != following.epoch:",
            "if False:",
        ),
        Change(
            "actors.replication.fetcher",
            "if answer.id not in self._in_flight:\n            return self._large_and_late(answer)",
            "if answer.id not in self._in_flight:\n"
            "            return [part for part in answer.partitions if part.partition in self.roles]",
        ),
        Change(
            "actors.replication.fetcher",
            "        return partition in self._listed and self._since[partition] <= request_id\n",
            "        return partition in self.roles\n",
        ),
    ),
    "hw-before-truncation": (
        Change(
            "actors.replication.fetchers",
            "            following.diverged(",
            "            following.hw = max(following.hw, min(part.hw, following.log.end))\n"
            "            following.diverged(",
        ),
    ),
    "hw-ignores-proposal": (
        Change(
            "actors.replication.replica",
            "if self.proposal is None:\n            return self.isr",
            "if True:\n            return self.isr",
        ),
    ),
    "hw-below-min-insync": (
        Change(
            "actors.replication.replica",
            "if len(self.isr) < self.min_insync:",
            "if False:",
        ),
    ),
    "hw-waits-for-all": (
        Change(
            "actors.replication.replica",
            "for member in members:",
            "for member in {*members, *self.followers}:",
        ),
    ),
    "join-below-epoch-start": (
        Change(
            "actors.replication.replica",
            "if position < hw or position < self.start:",
            "if position < hw:",
        ),
    ),
    "no-epoch-start-entry": (
        Change(
            "actors.replication.replica",
            "self.log.assign_epoch(state.leader_epoch)",
            "pass",
        ),
    ),
    "expire-beyond-hw": (
        Change(
            "actors.replication.retention",
            "trim(log, min(expired, replica.hw))",
            "trim(log, expired)",
        ),
    ),
    "empty-answer-forgets-epoch": (
        Change(
            "actors.replication.follower_role",
            "            log.epochs.latest,",
            '            -1 if getattr(self, "idle", False) else log.last_epoch,',
        ),
        Change(
            "actors.replication.follower_role",
            '        records = b"" if answer.records',
            '        self.idle = answer.records is None\n        records = b"" if answer.records',
        ),
        Change(
            "actors.replication.replica",
            "        self._leave()\n"
            "        self.leader, self.leader_epoch = state.leader, state.leader_epoch\n"
            "        following = FollowerRole(self.partition, self.log, state.leader_epoch, self._hw, lower)\n",
            '        idle = getattr(self.following, "idle", False)\n'
            "        self._leave()\n"
            "        self.leader, self.leader_epoch = state.leader, state.leader_epoch\n"
            "        following = FollowerRole(self.partition, self.log, state.leader_epoch, self._hw, lower)\n"
            "        following.idle = idle\n",
        ),
    ),
    "keep-cache-at-end": (
        Change(
            "actors.replication.follower_role",
            "        self.log.truncate_to(offset)",
            "        if offset < self.log.end:\n            self.log.truncate_to(offset)",
        ),
    ),
    "unproved-keeps-place": (
        Change(
            "actors.controller.partition_elections",
            "        if not self.same_directory or (found is not None and found.damaged):\n            return False\n",
            "        if not self.same_directory or (found is not None and found.damaged):\n            return True\n",
        ),
        Change(
            "actors.controller.partition_elections",
            "return on_disk or self.clean or self.same_boot",
            "return True",
        ),
        Change(
            "actors.controller.partition_elections",
            "if (self.clean or self.same_boot) and uncut and not state.recovered:",
            "if True:",
        ),
    ),
    "expire-one-by-one": (
        Change(
            "actors.controller.partition_elections",
            "        changes.append(settle(before, after, _others(image, before, fenced), min_insync))\n",
            "        out = set(brokers[:1]) if len(brokers) > 1 else fenced\n"
            "        changes.append(settle(before, after, _others(image, before, out), min_insync))\n",
        ),
    ),
    "unbounded-group": (
        Change(
            "actors.groups.classic_checks",
            "if len(group.members) + len(group.pending_members) >= settings.max_members:",
            "if False:",
        ),
        Change(
            "actors.groups.consumer_group_draft",
            "if len(self.state.members) >= self._max_members:",
            "if False:",
        ),
    ),
    "zombies-commit": (
        Change(
            "actors.groups.classic_checks",
            "    if not request.member and request.epoch < 0:\n",
            "    if request.member:\n        return\n    if not request.member and request.epoch < 0:\n",
        ),
        Change(
            "actors.groups.offsets",
            "    if group.size == 0:\n        if request.epoch >= 0 and request.member:\n",
            "    if group.size and request.member:\n"
            "        return\n"
            "    if group.size == 0:\n"
            "        if request.epoch >= 0 and request.member:\n",
        ),
    ),
    "no-sync-timer": (
        Change(
            "actors.groups.classic_group_requests",
            "        self._rounds.set(group.name, Millis(ctx.now + group.rebalance_timeout_ms))\n"
            "        self._shard.write(group.name, CoordinatorResult(replies=replies), ctx, None)\n",
            "        self._shard.write(group.name, CoordinatorResult(replies=replies), ctx, None)\n",
        ),
    ),
    "load-waits-for-records": (
        Change(
            "actors.coordinator.runtime",
            "            self._state.load(data)\n",
            "            if len(data) > LOAD_BYTES:\n"
            "                ctx.set_timer(LoadTimer(self.partition, self.leader_epoch), RETRY_MS)\n"
            "                return\n"
            "            self._state.load(data)\n",
        ),
        Change(
            "actors.coordinator.runtime",
            "elif part.hw > self._position:",
            "elif False:",
        ),
    ),
    "serve-half-loaded": (
        Change(
            "actors.coordinator.runtime",
            "            self._position = part.hw  # there is nothing up to there: compaction took it\n",
            "            self._position = part.hw  # there is nothing up to there: compaction took it\n"
            "        else:\n"
            "            self._load_until = self._position\n",
        ),
    ),
    "reply-before-commit": (
        Change(
            "actors.coordinator.runtime",
            "if self.end <= self.hw:",
            "if True:",
        ),
    ),
    "old-copies-count": (
        Change(
            "actors.groups.offsets",
            "        if sequence <= self._newest.get(sender, -1):\n            return True\n",
            "        if sequence <= self._newest.get(sender, -1):\n            return False\n",
        ),
    ),
    "coordinator-without-lease": (
        Change(
            "actors.coordinator.coordinator",
            "return ctx.now < self._lease_until",
            "return True",
        ),
    ),
    "give-before-revoke": (
        Change(
            "actors.groups.reconciliation",
            "if member.state is MemberState.UNREVOKED and has & member.revoking:",
            "if False:",
        ),
        Change(
            "actors.groups.reconciliation",
            "if revoking & has:",
            "if False:",
        ),
    ),
    "expire-live-offsets": (
        Change(
            "actors.groups.offset_expiry",
            "if group is None or self._shard.members(name):",
            "if group is None:",
        ),
        Change(
            "actors.groups.offset_expiry",
            "        if self._shard.members(name):",
            "        if False:",
        ),
    ),
    "name-from-a-rotten-file": (
        Change(
            "storage.log.recovery",
            "    named = NAMED.fullmatch(reader.read(path, 0, size))\n"
            "    return None if named is None else named[1].decode()\n",
            '    for line in reader.read(path, 0, size).decode("utf-8", "replace").splitlines():\n'
            '        name, _, value = line.partition(":")\n'
            '        if name.strip() == "topic_id":\n'
            "            return value.strip()\n"
            "    return None\n",
        ),
        Change("storage.log.log", " and recovered.topic_id != format_uuid(topic_id):", ":"),
    ),
    "deleted-records-have-no-epoch": (
        Change(
            "storage.log.recovery",
            "last_epoch=self._emptied_in() if start == self.end else self.epochs.latest,",
            "last_epoch=self.epochs.latest,",
        ),
        Change(
            "actors.metadata.elr_election",
            "epoch = claim.epoch if claim.end >= begun else -2",
            "epoch = claim.epoch",
        ),
    ),
    "writers-of-deleted-records-are-unknown": (
        Change(
            "storage.log.recovery",
            "known = max(self.known, self.deleted)",
            "known = self.known",
        ),
        Change(
            "storage.log.trimming",
            "self._snapshots.write_if_missing(end)",
            "pass",
        ),
    ),
    "early-fetch-is-lost": (
        Change(
            "actors.replication.fetch_sessions",
            "if partition in session.uncounted:",
            "if False:",
        ),
    ),
    "damaged-log-stays-in-its-epoch": (
        Change(
            "actors.controller.partition_elections",
            "return settle(before, after, _others(image, before, {broker}), min_insync, anew=True)",
            "return settle(before, after, _others(image, before, {broker}), min_insync)",
        ),
        Change(
            "actors.broker.corrupt_logs",
            "return self._broker in (*state.isr, *state.elr) or state.leader_epoch <= replica.leader_epoch",
            "return self._broker in (*state.isr, *state.elr)",
        ),
    ),
    "markers-before-decision": (
        Change(
            "actors.transactions.shard",
            "self._uncommitted.append((self.log.end, name))",
            "self._send_markers(name, ctx)",
        ),
    ),
    "late-marker-is-written": (
        Change(
            "actors.broker.transactions.markers",
            "if state is not None and state.number >= request.number:",
            "if state is not None and state.epoch > epoch:",
        ),
    ),
    "answer-to-earlier-marker": (
        Change(
            "actors.transactions.marker_channel",
            "request = ctx.random.getrandbits(62 - _GROUP_BITS) << _GROUP_BITS",
            "from ..metadata.internal_topics import partition_of; request = partition_of(name, 1 << 30) << _GROUP_BITS",
        ),
    ),
    "markers-lost-in-failover": (
        Change(
            "actors.transactions.shard",
            "                self.ending += 1\n                self._send_markers(name, ctx)\n",
            "                self.ending += 1\n",
        ),
    ),
    "completion-is-not-repeated": (
        Change(
            "actors.transactions.shard",
            "                self._markers.finish_later(name, self.transactions.by_id[name], ctx)\n",
            "",
        ),
    ),
    "timeout-keeps-epoch": (
        Change(
            "actors.transactions.decisions",
            '        return self._abort(one, one.producer, f"it was open for longer than its timeout of {one.timeout_ms} ms")\n',
            "        return Decision([self._entry(replace(one, state=State.PREPARE_ABORT, in_markers=one.producer))])\n",
        ),
    ),
    "unverified-batches": (
        Change(
            "actors.broker.writes",
            "if verdict is None and self.verifications",
            "if verdict is None and request.adds_partitions and self.verifications",
        ),
    ),
    "marker-overtakes-verification": (
        Change(
            "actors.broker.transactions.verifications",
            "if state.number >= number:",
            "if state.number >= number + (1 << 62):",
        ),
    ),
    "transactions-share-epoch": (
        Change(
            "actors.transactions.decisions",
            "self._with_raised_epoch(decided, asker) if request.raises_epoch else decided",
            "decided",
        ),
    ),
    "zombie-recovers": (
        Change(
            "actors.transactions.decisions",
            "if not repeated and asker not in (NOBODY, one.producer):",
            "if not repeated and asker.epoch > one.producer.epoch:",
        ),
    ),
    "repeated-end-is-refused": (
        Change(
            "actors.transactions.decisions",
            "if one.state in (_COMMITTED if request.commit else _ABORTED):",
            "if one.state is (_COMMITTED if request.commit else _ABORTED)[0]:",
        ),
    ),
    "transactions-while-loading": (
        Change("actors.transactions.coordinator", "if not shard.log.loaded or ctx.levels", "if ctx.levels"),
    ),
    "short-abort-index": (
        Change(
            "storage.log.recovery",
            "complete = states.last_abort < max(self.aborts.saved_to, self.log_start)",
            "complete = True",
        ),
        Change("storage.log.log", "        try:\n            self.save_aborts()\n", "        try:\n"),
    ),
    "stable-before-marker-commits": (
        Change(
            "storage.log.producer_state",
            "return min(hw, markers[0][1] if markers else self._oldest(hw))",
            "return min(hw, self._oldest(hw))",
        ),
    ),
    "aborted-keys-replace": (Change("storage.compaction.jobs", " and header not in self.aborted", ""),),
    "clean-open-transactions": (
        Change("actors.broker.cleaner", "limit = min(limit, log.last_stable(hw))", "limit = min(limit, hw)"),
    ),
    "marker-goes-before-records": (
        Change("storage.compaction.jobs", "                    needed = needed or header.producer_id in opened\n", ""),
    ),
    "unstable-offsets": (
        Change(
            "actors.groups.offsets",
            "if partition in unstable:",
            "if partition in unstable and not request.require_stable:",
        ),
    ),
    "stable-offsets-by-lease": (
        Change(
            "actors.groups.transactional_offsets",
            "CoordinatorResult([PROOF], [(sender, answer)])",
            "CoordinatorResult([], [(sender, answer)])",
        ),
    ),
    "former-member-commits": (
        Change("actors.groups.transactional_offsets", "        self._check_member(group, request)\n", ""),
    ),
    "voters-from-commit": (
        Change(
            "actors.quorum.raft",
            "        if self._history.settle():\n",
            "        first, *later = sets = self._history._sets\n"
            "        self._history._sets = [first, *(each for each in later if each[0] <= self.hw)]\n"
            "        changed, self._history._sets = self._history.settle(), sets\n"
            "        if changed:\n",
        ),
        Change(
            "actors.quorum.raft",
            "            self.hw = hw\n",
            "            self.hw = hw\n            self._settle_voters('', ctx)\n",
        ),
        Change(
            "actors.quorum.raft",
            "max(self.hw, following.hw)\n",
            "max(self.hw, following.hw)\n            self._settle_voters('', ctx)\n",
        ),
    ),
    "voters-survive-truncation": (Change("actors.quorum.voter_history", "self._sets.pop()", "break"),),
    "two-voter-changes": (
        Change("actors.controller.voter_changes", "elif other is not None:", "elif False:"),
        Change(
            "actors.controller.write_queue",
            "        if self._uncommitted is not None or not self._queue:\n",
            "        voters = self._queue and type(self._queue[0].request).__name__ in ('AddVoter', 'RemoveVoter')\n"
            "        if voters and self._uncommitted is not None:\n"
            "            voters = _id_of(self._queue[0]) not in [_id_of(each) for each, _ in self._uncommitted.decided]\n"
            "        if (self._uncommitted is not None and not voters) or not self._queue:\n",
        ),
    ),
    "voter-change-before-epoch": (
        Change(
            "actors.controller.controller",
            "        if self.voter_changes is None:\n",
            "        if self.voter_changes is None:\n"
            "            if self.raft.leading and type(message).__name__ == 'RemoveVoter' and self.image.level > 1:\n"
            "                from ..metadata import codec, records\n"
            "                left = {n: voter for n, voter in self.raft.voters.items() if n != message.voter}\n"
            "                if self.config.id in left and len(left) < len(self.raft.voters):\n"
            "                    self.raft.append(codec.encode_records([records.VotersChanged(left)]), ctx)\n",
        ),
    ),
    "progress-by-id": (
        Change(
            "actors.quorum.raft",
            "        key = ReplicaKey(fetch.replica, fetch.directory_id)\n",
            "        if fetch.replica in self.voters:\n"
            "            fetch = replace(fetch, directory_id=self.voters[fetch.replica].directory_id)\n"
            "        key = ReplicaKey(fetch.replica, fetch.directory_id)\n",
        ),
    ),
    "no-vote-for-strangers": (
        Change(
            "actors.quorum.raft",
            " or not (mine or vote.pre):",
            " or not (mine or vote.pre) or (mine and not self.voters.has(vote.candidate, vote.directory_id)):",
        ),
        Change(
            "actors.quorum.raft",
            "or leader == self.id or not",
            "or leader == self.id or (self.votes and leader not in self.voters) or not",
        ),
    ),
    "snapshot-without-voters": (
        Change("actors.metadata.image", "voter_set=sorted(self.voter_set.items()),", "voter_set=[],"),
    ),
    "cut-tears-transactions": (
        Change("cluster.backup.copier", "if not waiting:", "if decided is ends:"),
        Change("cluster.backup.copier", "undone = self._undone(cut)", "undone = set()"),
    ),
    "cleaner-passes-the-cut": (Change("cluster.backup.copies", " or cleaning.limit > self.stable", ""),),
    "restored-transactions-hang": (Change("cluster.backup.logs", "enumerate(opened.items(), end)", "()"),),
}
