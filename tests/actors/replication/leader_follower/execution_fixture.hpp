#pragma once
/// Fixture that drives a leader's request_batch and uncommitted_state directly, without actors.

#include "actors/replication/leader_follower/requests/request_batch.hpp"
#include "runtime/storage/state/memory_state.hpp"
#include "tests/actors/replication/leader_follower/fake_log.hpp"

#include <gtest/gtest.h>

#include <functional>

#include "tests/actors/replication/leader_follower/test_schema.capnp.h"

namespace understudy::raft {

class fixed_clock final : public clock {
 public:
  time_point now() const override { return {}; }
  std::int64_t wall_ms() const override { return 1'000; }
  void after(duration, caf::actor, task) override {}
};

inline service register_service() {
  service s{"register"};
  s.on<test::Write, test::Register>(
      [](test::Write::Reader w) { return w.getKey(); },
      [](record<test::Register>& r, test::Write::Reader w, test::Register::Builder reply) {
        r.edit().setValue(w.getValue());
        reply.setValue(w.getValue());
      });
  s.on<test::Read, test::Register>(
      [](test::Read::Reader q) { return q.getKey(); },
      [](record<test::Register>& r, test::Read::Reader, test::Register::Builder reply) {
        r.read_only();
        reply.setValue(r.read().getValue());
      });
  s.on<test::AppendOnce, test::Register>(  // In this service, AppendOnce means put-if-absent.
      [](test::AppendOnce::Reader w) { return w.getKey(); },
      [](record<test::Register>& r, test::AppendOnce::Reader w, test::Register::Builder reply) {
        if (!r.exists()) r.edit().setValue(w.getItem());
        reply.setValue(r.read().getValue());
      });
  s.on<test::Erase, test::Register>(
      [](test::Erase::Reader w) { return w.getKey(); },
      [](record<test::Register>& r, test::Erase::Reader, test::Register::Builder) { r.erase(); });
  s.on<test::Fail, test::Register>(
      [](test::Fail::Reader q) { return q.getKey(); },
      [](record<test::Register>& r, test::Fail::Reader, test::Register::Builder) {
        r.edit().setValue(666);
        throw rejected{"not today"};
      });
  return s;
}

class Execution : public ::testing::Test {
 protected:
  Execution() {
    store.log = std::make_unique<test::fake_log>();
    store.state = make_memory_state();
    node.ports.clock = std::make_shared<fixed_clock>();
    node.id = node_id_of("a");
    uncommitted.emplace(store);
    batch.emplace(node, replica_group, *uncommitted);
  }

  std::uint64_t nonce = 1;

  log_index next() const { return store.log->last_index().next(); }

  session_id open() {
    auto request = make_frame<message::OpenSession>({}, [this](auto b) { b.setNonce(nonce += 2); });
    opened_frame opened{request};
    auto pending = batch->open_session(opened.body<message::OpenSession>(), requester, {1}, next());
    opened_frame answer{pending.frames.at(0)};
    return {answer.body<message::SessionOpened>().getSession()};
  }

  /// Returns a callback that seals and appends the current entry, as the leader does when an entry
  /// is full.
  std::function<log_index()> entry_sealer() {
    return [this] {
      ++entries_sealed;
      store.append(encode_entry(next(), {1}, batch->seal()));
      return next();
    };
  }

  template <class Body, class Fill>
  pending_reply submit(session_id session, std::uint64_t sequence, std::uint64_t first_pending,
                       Fill fill, batch_limits limits = {}) {
    auto f = make_frame<message::SubmitBatch>({}, [&](message::SubmitBatch::Builder b) {
      b.setSession(session.value);
      b.setFirstPending(first_pending);
      b.setAcknowledge(acknowledge_mode);
      b.setReadOnly(marked_read_only);
      auto r = b.initRequests(1)[0];
      r.setSequence(sequence);
      r.setUser(user);
      r.setIdempotencyKey(idempotency_key);
      r.setType(capnp::typeId<Body>());
      fill(r.getBody().template initAs<Body>());
    });
    opened_frame opened{f};
    whole_batch slice{opened.body<message::SubmitBatch>(), requester};
    slice.progress = progress;
    auto reply = batch->execute(slice, {1}, next(), limits, entry_sealer());
    last_progress = slice.progress;
    return reply;
  }
  pending_reply write(session_id session, std::uint64_t sequence, std::uint64_t value,
                      std::uint64_t first_pending = 1, batch_limits limits = {}) {
    return submit<test::Write>(
        session, sequence, first_pending,
        [&](test::Write::Builder w) {
          w.setKey("x");
          w.setValue(value);
        },
        limits);
  }
  pending_reply write_if_absent(session_id session, std::uint64_t sequence, std::uint64_t value,
                                batch_limits limits = {}) {
    return submit<test::AppendOnce>(
        session, sequence, 1,
        [&](test::AppendOnce::Builder w) {
          w.setKey("x");
          w.setItem(value);
        },
        limits);
  }
  pending_reply erase(session_id session, std::uint64_t sequence) {
    return submit<test::Erase>(session, sequence, 1, [](test::Erase::Builder e) { e.setKey("x"); });
  }
  pending_reply read(session_id session, std::uint64_t sequence) {
    return submit<test::Read>(session, sequence, 1, [](test::Read::Builder r) { r.setKey("x"); });
  }

  /// Formats the single reply as "done <value>", "rejected <reason number>", "redirected <reason
  /// number>" or "nothing".
  static std::string text(const pending_reply& pending) {
    opened_frame opened{pending.frames.at(0)};
    auto replies = opened.body<message::ReplyBatch>().getReplies();
    if (replies.size() == 0) return "nothing";
    auto reply = replies[0];
    if (reply.getOutcome() != message::Outcome::DONE)
      return (reply.getOutcome() == message::Outcome::REDIRECTED ? "redirected " : "rejected ") +
             std::to_string(static_cast<int>(reply.getReason()));
    std::string body{reinterpret_cast<const char*>(reply.getBody().begin()),
                     reply.getBody().size()};
    capnp::FlatArrayMessageReader reader{as_words(body)};
    return "done " + std::to_string(reader.getRoot<test::Register>().getValue());
  }

  /// Seals the batch and appends the entry, as the leader does. Also commits the entry if `commit`
  /// is true.
  void flush_batch(bool commit) {
    store.append(encode_entry(next(), {1}, batch->seal()));
    if (commit)
      store.commit_up_to(store.log->last_index(),
                         [&](const log_entry& e) { uncommitted->on_applied(e.index); });
    store.check_invariants();
  }

  int entries_sealed = 0;
  std::uint32_t user = 0;
  batch_progress progress;            ///< What submit() takes over from an earlier slice.
  batch_progress last_progress;       ///< What the last submit() has left for a later slice.
  std::uint64_t idempotency_key = 0;  ///< Idempotency key of submitted requests; 0 means none.
  bool marked_read_only = false;      ///< Read-only flag of submitted batches.
  message::Acknowledge acknowledge_mode = message::Acknowledge::SERVICE;
  replica_store store;
  node_context node;
  group replica_group{.service = register_service(),
                      .partition = {},
                      .name = "register",
                      .directory = "register/log",
                      .replica = {9},
                      .monitor = {},
                      .limits = {}};
  sender requester{node_id_of("a"), {5}, {1}};
  std::optional<uncommitted_state> uncommitted;
  std::optional<request_batch> batch;
};

}  // namespace understudy::raft
