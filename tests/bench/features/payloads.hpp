#pragma once
/// The entities that take and return large bodies. The C++ client needs their classes too.

#include <understudy/entity.hpp>

#include <cstdint>
#include <string>

#include "tests/bench/features/features.capnp.h"

namespace features {

/// Returns a name of 15 bytes, such as "item-0000000042". The names sort like their numbers.
inline std::string name_of(std::uint32_t number) {
  const auto digits = std::to_string(number);
  return "item-" + std::string(10 - digits.size(), '0') + digits;
}

inline void fill_item(Item::Builder item, std::uint32_t id) {
  item.setId(id);
  item.setName(name_of(id));
  item.setPrice(12.5);
  item.setCount(3);
  item.setActive(true);
}

/// Returns the number of elements and of bytes of text, without visiting them.
inline std::int64_t size_of(Payload::Reader payload) {
  const auto elements = payload.getItems().size() + payload.getReadings().size();
  return static_cast<std::int64_t>(elements + payload.getText().size());
}

/// Stores nothing, so that a call costs only the way of its request to the handler.
struct gauge : understudy::entity<Payload> {
  using requests = understudy::list<Payload>;

  void on(Payload::Reader payload, Total::Builder reply) const { reply.setValue(size_of(payload)); }
};

/// Holds a payload, and a counter beside it.
struct box : understudy::entity<Box> {
  using requests = understudy::list<Payload, Fill, Fetch, Touch>;

  void on(Payload::Reader payload) { edit().setPayload(payload); }

  void on(Fill::Reader fill) {
    auto id = fill.getFirst();
    for (auto item : edit().initPayload().initItems(fill.getCount())) fill_item(item, id++);
  }

  Payload::Reader on(Fetch::Reader) const { return read().getPayload(); }

  void on(Touch::Reader, Total::Builder reply) {
    const auto touches = read().getTouches() + 1;
    edit().setTouches(touches);
    reply.setValue(touches);
  }
};

}  // namespace features
