#pragma once
/// Unique serial numbers by the hi/lo algorithm. A singleton, which is an ordinary CAF actor, hands
/// out the numbers of a block from memory. An entity reserves the blocks, so a failover skips
/// numbers, but never repeats one.

#include <understudy/app.hpp>
#include <understudy/caf.hpp>

#include "apps/samples/serials/serials.capnp.h"

namespace serials {

namespace us = understudy;

struct blocks : us::entity<Block> {
  using messages = us::list<Reserve>;

  void on(Reserve::Reader reserve, Block::Builder block) {
    block.setFirst(read().getEnd());
    block.setEnd(block.getFirst() + reserve.getCount());
    edit().setEnd(block.getEnd());
  }
};

inline caf::behavior dispense(caf::event_based_actor* self, caf::actor store,
                              us::caf_context context) {
  const auto unused = std::make_shared<std::pair<std::uint64_t, std::uint64_t>>();
  const auto take = [unused, node = context.node] {
    return us::caf_message<Serial>{[&](Serial::Builder serial) {
      serial.setNumber(unused->first++);
      serial.setNode(node);
    }};
  };
  return {[self, store, unused, take](us::caf_message<Next>) {
    auto promise = self->make_response_promise();
    if (unused->first < unused->second) return promise.deliver(take());
    const us::caf_message<Reserve> reserve{[](Reserve::Builder out) { out.setCount(100); }};
    self->request(store, std::chrono::seconds{10}, reserve)
        .await(
            [promise, unused, take](us::caf_message<Block> block) mutable {
              *unused = {block->getFirst(), block->getEnd()};
              promise.deliver(take());
            },
            [promise](caf::error& error) mutable { promise.deliver(error); });
  }};
}

using dispenser = us::caf_actor<Serial(Next)>;

inline us::app serials_app() {
  return {.name = "serials",
          .services = {us::service{"blocks"}.add<blocks>("blocks")},
          .actors = {us::on_one_node<dispenser>("dispenser", dispense, us::ref<blocks>{"all"},
                                                us::caf_context{})}};
}

}  // namespace serials
