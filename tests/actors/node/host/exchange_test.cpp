// Tests the calls between the actors of a real node, where an inbox runs many entries in one turn.
// A simulation runs one at a time.
#include <understudy/embedded.hpp>

#include "tests/actors/entity/flows.hpp"
#include "tests/support/free_ports.hpp"
#include "tests/support/temporary_directory.hpp"
#include "tests/support/waiting.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>

namespace flows::exchanges {
namespace {

using namespace std::chrono_literals;
using us::test::eventually;

struct exchange_log {
  std::atomic<unsigned> handled{0};
  std::atomic<unsigned> answered{0};
  std::atomic<unsigned> faults{0};  ///< The messages that were out of order, or had foreign bytes.
  std::optional<unsigned> throws_at;  ///< The number of the answer whose callback throws.
};

/// Some bodies exceed their first segment.
unsigned padding_of(unsigned number) {
  return number % 9 * 100;
}

struct mirror : us::actor {
  using requests = us::list<Item>;
  explicit mirror(exchange_log* shared) : seen(shared) {}

  void on(Item::Reader item, Notes::Builder reply) {
    const bool is_zeroed =
        std::ranges::count(item.getPadding(), 0) == std::ssize(item.getPadding());
    if (item.getValue() != seen->handled++ || !is_zeroed) ++seen->faults;
    reply.setCount(static_cast<unsigned>(item.getValue()));
    // The next message in this memory must not show these bytes.
    std::ranges::fill(reply.initText(static_cast<unsigned>(item.getPadding().size())), 'x');
  }

  exchange_log* seen;
};

/// Keeps as many calls in flight as the Item says, for ever.
struct player : us::actor {
  using requests = us::list<Item, Start>;
  explicit player(exchange_log* shared) : seen(shared) {}

  void on(Item::Reader window) {
    for (unsigned i = 0; i < window.getValue(); ++i) play();
  }
  void on(Start::Reader) {}
  void play() {
    const auto fill = [number = next++](Item::Builder item) {
      item.setValue(number);
      item.initPadding(padding_of(number));
    };
    call<Item>(us::ref<mirror>{node().name}, fill).then([this](const auto& result) {
      if (!result.done()) return;  // The node is stopping.
      const unsigned number = seen->answered++;
      if (number == seen->throws_at) throw std::runtime_error{"on purpose"};
      const auto reply = result.reply();
      if (reply.getCount() != number || reply.getText().size() != padding_of(number))
        ++seen->faults;
      if (!seen->throws_at) play();
    });
  }

  exchange_log* seen;
  unsigned next = 0;
};

class Exchange : public testing::TestWithParam<unsigned> {
 protected:
  void start() {
    const auto app = [this] {
      return us::app{.name = "test",
                     .actors = {us::on_each_node<mirror>("mirror", &seen),
                                us::on_each_node<player>("player", &seen)}};
    };
    const auto text =
        "[cluster]\nname = 'test'\nprofile = 'lan'\n[[node]]\nname = 'a'\n"
        "address = '127.0.0.1:" +
        std::to_string(us::free_ports(1).at(0)) + "'\ndata = '" + directory.path() + "'";
    node.emplace(app, us::embedded_node_options{.config_text = text, .name = "a"});
    ASSERT_TRUE(node->wait_until_ready(60s));
    const auto fill = [](Item::Builder window) { window.setValue(GetParam()); };
    ASSERT_TRUE(node->call<Item>(us::ref<player>{"a"}, fill).wait().done());
  }
  bool answers() { return node->call<Start>(us::ref<player>{"a"}).wait().done(); }

  exchange_log seen;
  const us::test::temporary_directory directory;
  std::optional<us::embedded_node> node;
};

TEST_P(Exchange, KeepsItsOrderAndLetsOtherClientsAndTheStopThrough) {
  ASSERT_NO_FATAL_FAILURE(start());
  ASSERT_TRUE(eventually([this] { return seen.answered > 2000; }));
  for (int i = 0; i < 20; ++i) EXPECT_TRUE(answers());
  node.reset();
  EXPECT_EQ(seen.faults, 0U);
}

TEST_P(Exchange, RunsNoCallbackAfterOneHasThrown) {
  seen.throws_at = GetParam() / 2;
  ASSERT_NO_FATAL_FAILURE(start());
  ASSERT_TRUE(
      eventually([this] { return seen.handled == GetParam() && seen.answered > *seen.throws_at; }));
  // The next object answers only after the end of the first.
  ASSERT_TRUE(eventually([this] { return answers(); }));
  EXPECT_EQ(seen.answered, *seen.throws_at + 1);
}

INSTANTIATE_TEST_SUITE_P(CallsInFlight, Exchange, testing::Values(1U, 100U));

}  // namespace
}  // namespace flows::exchanges
