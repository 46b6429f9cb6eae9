#pragma once
/// Named counters. Each key, such as "visitors", addresses one replicated counter.

#include <understudy/entity.hpp>

#include "apps/samples/counter/counter.capnp.h"

struct counter : understudy::entity<Total> {
  using requests = understudy::list<Add>;
  static constexpr bool public_state = true;  // Clients may read and watch the state.

  void on(Add::Reader add, Total::Builder reply) {
    edit().setValue(understudy::checked_add(read().getValue(), add.getAmount()));
    reply.setValue(read().getValue());
  }
};

inline understudy::service counter_service() {
  return understudy::service{"counter"}.add<counter>("counter");
}
