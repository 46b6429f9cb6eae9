#pragma once
/// The entities that tally_main.cpp hosts and that outside_client_test.cpp calls.

#include <understudy/entity.hpp>

#include "tests/support/waiting.hpp"

#include <cstdio>

#include "tests/system/actors/tally.capnp.h"

namespace tally {

struct counter : understudy::entity<Count> {
  using requests = understudy::list<Add, Get, Echo>;
  using messages = understudy::list<Reset>;
  static constexpr bool public_state = true;

  /// Logs each execution to stderr, so that a test can count the executions on all nodes.
  void on(Add::Reader add, Count::Builder reply) {
    if (add.getAmount() < 0) throw understudy::rejected{"the amount is negative"};
    std::fprintf(stderr, "adding to %s\n", key().c_str());
    understudy::test::pause_thread(std::chrono::milliseconds{add.getDelayMillis()});
    edit().setValue(read().getValue() + add.getAmount());
    reply.setValue(read().getValue());
  }
  void on(Get::Reader, Count::Builder reply) const { reply.setValue(read().getValue()); }
  void on(Echo::Reader, Echo::Builder reply) const {
    reply.setBytes(kj::StringPtr{key().c_str(), key().size()}.asBytes());
  }
  void on(Reset::Reader) { erase(); }
};

/// Replies to each Get with the next Reset.
struct gate : understudy::entity<Count> {
  using requests = understudy::list<Get, Reset>;
  using tables = understudy::list<understudy::table<Count, "waiting">>;

  void on(Get::Reader, understudy::responder<Count> client) { rows<Count>().edit(client.id()); }
  void on(Reset::Reader, Count::Builder out) {
    for (const auto& each : rows<Count>().after("", 1000)) reply<Count>(each.key).setValue(7);
    out.setValue(static_cast<std::int64_t>(rows<Count>().size()));
    rows<Count>().clear();
  }
};

/// An entity whose state is private.
struct safe : understudy::entity<Count> {
  using requests = understudy::list<Reset>;
  void on(Reset::Reader) { erase(); }
};

}  // namespace tally
