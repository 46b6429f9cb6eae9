// The application whose nodes measure.py times. It uses only the public API, and its handlers do as
// little as their feature allows.
#include <understudy/app.hpp>

#include "tests/bench/features/payloads.hpp"

#include <atomic>
#include <cstdint>
#include <string>

namespace features {
namespace {

namespace us = understudy;

// -- Tables and records

struct room : us::entity<Room> {
  using tables = us::list<us::table<Item, "items">>;
  using requests = us::list<Fill, Post, Scan>;

  void on(Fill::Reader fill) {
    const auto items = rows<Item>();
    for (std::uint32_t i = 0; i < fill.getCount(); ++i)
      fill_item(items.append(), fill.getFirst() + i);
  }

  void on(Post::Reader, Total::Builder reply) {
    const auto items = rows<Item>();
    fill_item(items.append(), 0);
    items.trim(100);
    reply.setValue(static_cast<std::int64_t>(items.size()));
  }

  void on(Scan::Reader scan, Page::Builder reply) const {
    const auto page = rows<Item>().after(scan.getCursor(), 10'000);
    std::uint64_t id_sum = 0;
    for (const auto& each : page) id_sum += each.value.getId();
    reply.setIdSum(id_sum);
    reply.setCursor(page.has_more() ? page.cursor() : std::string{});
  }
};

us::service records_service() {
  us::service service{"records"};
  service.on<Fill, us::no_reply>(
      [](us::records<Item>& items, Fill::Reader fill, us::no_reply::Builder) {
        for (std::uint32_t i = 0; i < fill.getCount(); ++i) {
          const auto id = fill.getFirst() + i;
          fill_item(items[name_of(id)].reset(), id);
          items.close();
        }
      });
  service.on<Scan, Page>([](us::records<Item>& items, Scan::Reader scan, Page::Builder reply) {
    items.read_only();
    const std::string cursor = scan.getCursor();
    const auto start = cursor.empty() ? 0 : static_cast<std::uint32_t>(std::stoul(cursor));
    std::uint64_t id_sum = 0;
    const auto next =
        items.scan(start, [&id_sum](auto, Item::Reader item) { id_sum += item.getId(); });
    reply.setIdSum(id_sum);
    reply.setCursor(next == 0 ? std::string{} : std::to_string(next));
  });
  return service;
}

// -- Messages and effects

/// The pings that have reached their last receiver in this process. An answer to the sender would
/// add a message to the cost of each effect.
std::atomic<std::int64_t> arrived_pings = 0;

template <bool InOrder>
struct empty_effect : us::effect {
  using messages = us::list<Ping>;
  static constexpr bool in_order = InOrder;

  void on(Ping::Reader) { ++arrived_pings; }
};
using unordered_effect = empty_effect<false>;
using ordered_effect = empty_effect<true>;

struct counter : us::entity<Counter> {
  using messages = us::list<Ping>;

  void on(Ping::Reader) {
    edit().setPings(read().getPings() + 1);
    ++arrived_pings;
  }
};

/// Differs from a counter only by its effect.
struct relay : us::entity<Relay> {
  using messages = us::list<Ping>;

  void on(Ping::Reader) {
    edit().setPings(read().getPings() + 1);
    send<Ping>(us::ref<ordered_effect>{});
  }
};

struct sender : us::entity<Burst> {
  using requests = us::list<Burst, Peek>;

  void on(Burst::Reader burst) {
    for (std::uint32_t i = 0; i < burst.getCount(); ++i)
      ping(burst.getReceiver(), burst.getFirst() + i);
  }

  void on(Peek::Reader, Total::Builder reply) const { reply.setValue(arrived_pings); }

  void ping(Burst::Receiver receiver, std::uint32_t number) {
    switch (receiver) {
      case Burst::Receiver::COUNTERS: send<Ping>(us::ref<counter>{name_of(number)}); break;
      case Burst::Receiver::RELAYS: send<Ping>(us::ref<relay>{name_of(number)}); break;
      case Burst::Receiver::UNORDERED_EFFECT: send<Ping>(us::ref<unordered_effect>{}); break;
      case Burst::Receiver::ORDERED_EFFECT: send<Ping>(us::ref<ordered_effect>{}); break;
    }
  }
};

// -- Merged fields

struct tally : us::entity<Tally> {
  using requests = us::list<Populate, Touch, Peek, Toggle, Vote>;

  void on(Populate::Reader sizes) {
    auto state = edit();
    auto names = state.initNames(sizes.getNames());
    for (std::uint32_t i = 0; i < names.size(); ++i) names.set(i, name_of(i));

    auto numbers = state.initNumbers(sizes.getNumbers());
    for (std::uint32_t i = 0; i < numbers.size(); ++i) numbers.set(i, i);

    auto choices = state.initChoices(sizes.getChoices());
    for (std::uint32_t i = 0; i < choices.size(); ++i) {
      choices[i].setName(name_of(i));
      choices[i].setLabel("label");
    }
  }

  void on(Touch::Reader, Total::Builder reply) {
    const auto touches = read().getTouches() + 1;
    edit().setTouches(touches);
    reply.setValue(touches);
  }

  void on(Peek::Reader, Total::Builder reply) const {
    const auto state = read();
    reply.setValue(state.getNames().size() + state.getNumbers().size() + state.getChoices().size());
  }

  /// Adds a name to a set of even size, and otherwise removes it, so that the set does not grow.
  void on(Toggle::Reader, Total::Builder reply) {
    const capnp::Text::Reader guest = "guest";
    const auto names = read().getNames();
    const auto changed = names.size() % 2 == 0
                             ? us::append(names, guest)
                             : us::erase_if(names, [guest](auto name) { return name == guest; });
    edit().setNames(changed);
    reply.setValue(changed.size());
  }

  void on(Vote::Reader, Total::Builder reply) {
    auto choice = edit().getChoices()[0];
    choice.setVotes(choice.getVotes() + 1);
    reply.setValue(choice.getVotes());
  }
};

us::app features_app() {
  return {.name = "features",
          .services = {us::service{"entities"}
                           .add<gauge>("gauge")
                           .add<box>("box")
                           .add<room>("room")
                           .add<sender>("sender")
                           .add<counter>("counter")
                           .add<relay>("relay")
                           .add<unordered_effect>("unordered")
                           .add<ordered_effect>("ordered"),
                       us::service{"merged"}.add<tally>("tally"), records_service()}};
}

}  // namespace
}  // namespace features

int main(int argc, char** argv) {
  return understudy::main(argc, argv, features::features_app);
}
