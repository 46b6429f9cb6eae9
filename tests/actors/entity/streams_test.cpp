// Tests that a stream never ends or skips silently, and that callbacks can call in a simulation.
#include <understudy/alone.hpp>
#include <understudy/testing.hpp>

#include "actors/client/subscription.hpp"
#include "actors/entity/builtin_requests.hpp"
#include "actors/entity/work/stored_record.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/node/context.hpp"

#include <gmock/gmock.h>

#include "tests/actors/entity/flows.capnp.h"

namespace stream_tests {
namespace {

namespace us = understudy;
using namespace std::chrono_literals;
using flows::Fill, flows::Item, flows::Notes, flows::Page, flows::Reset, flows::Rows;

/// Keeps its last five rows, each of 200 KB. The `size` of a reply is 1 for a page with a gap.
struct feed : us::entity<Notes> {
  using tables = us::list<us::table<Item, "items">>;
  using requests = us::list<Fill, Page, Reset>;

  void on(Fill::Reader in) {
    for (unsigned i = 0; i < in.getCount(); ++i) {
      auto item = rows<Item>().append();
      item.setValue(in.getFrom() + i);
      item.initPadding(200'000);
    }
    rows<Item>().trim(5);
  }
  void on(Reset::Reader) { erase(); }
  void on(Page::Reader in, Rows::Builder out) const {
    const auto page = rows<Item>().after(in.getCursor(), 100);
    page.copy_to(out.initItems(page.size()));
    out.setCursor(page.cursor());
    out.setSize(page.has_gap() ? 1 : 0);
  }
};

us::service feed_service() {
  us::service service{"feeds"};
  service.add<feed>("feed");
  return service;
}

auto posts(unsigned from, unsigned count) {
  return [from, count](Fill::Builder in) { in.setFrom(from), in.setCount(count); };
}

std::string describe_page(Rows::Reader page) {
  std::string text = page.getSize() == 1 ? "gap" : "";
  for (const auto each : page.getItems())
    text += (text.empty() ? "" : " ") + std::to_string(each.getValue());
  return text;
}

struct TrimmedTable : testing::Test {
  /// Describes the page after `cursor`, and advances the cursor.
  std::string resume(std::string& cursor) {
    const auto page = room.call<Page>([&](auto in) { in.setCursor(cursor); });
    cursor = page.reply().getCursor().cStr();
    return describe_page(page.reply());
  }

  us::alone<feed> room{"k"};
};

TEST_F(TrimmedTable, HasAGapOnlyForAReaderThatHasMissedRows) {
  std::string early, slow, fast, fresh;
  EXPECT_EQ(resume(early), "");
  slow = early;
  room.call<Fill>(posts(1, 3));
  EXPECT_EQ(resume(slow), "1 2 3");
  room.call<Fill>(posts(4, 1));
  EXPECT_EQ(resume(fast), "1 2 3 4");
  room.call<Fill>(posts(5, 5));
  EXPECT_EQ(resume(early), "gap 5 6 7 8 9");
  EXPECT_EQ(resume(slow), "gap 5 6 7 8 9");
  EXPECT_EQ(resume(fast), "5 6 7 8 9");
  EXPECT_EQ(resume(fresh), "5 6 7 8 9");
  EXPECT_EQ(resume(slow), "");
}

TEST_F(TrimmedTable, HasAGapAfterItsEntityWasErased) {
  std::string cursor;
  room.call<Fill>(posts(1, 1));
  EXPECT_EQ(resume(cursor), "1");
  room.call<Fill>(posts(2, 1));
  room.call<Reset>();
  EXPECT_EQ(resume(cursor), "gap");
  room.call<Fill>(posts(3, 1));
  EXPECT_EQ(resume(cursor), "gap 3");
  EXPECT_EQ(resume(cursor), "");
}

struct SimulatedFeed : testing::Test {
  void SetUp() override { ASSERT_TRUE(cluster.wait_for_leader()); }

  const us::ref<feed> room{"k"};
  us::simulated_cluster cluster{us::cluster_options{.nodes = 1},
                                std::function<us::service()>{feed_service}};
};

struct narrow_watcher final : us::subscription {
  bool needs_smaller_page(const us::watched_value& page) const override {
    return us::entities::stored_record<Rows> {
      page.bytes
      } -> getItems().size() > rows_max;
  }
  bool offer(const std::shared_ptr<const us::watched_value>& page) override {
    if (!page->is_stale)
      seen += describe_page(*us::entities::stored_record<Rows>{page->bytes}) + ";";
    return true;
  }
  bool is_closed() const override { return false; }

  unsigned rows_max = 0;
  std::string seen;
};

TEST_F(SimulatedFeed, ShrinksThePagesOfEachWatcherUntilTheyFit) {
  for (unsigned i = 1; i <= 3; ++i)
    ASSERT_TRUE(cluster.client_at("a").call<Fill>(room, posts(i, 1)).wait().done());
  std::vector<std::shared_ptr<narrow_watcher>> watchers;
  for (unsigned rows_max = 0; rows_max <= 3; ++rows_max) {
    watchers.emplace_back(std::make_shared<narrow_watcher>())->rows_max = rows_max;
    capnp::MallocMessageBuilder query;
    query.initRoot<Page>();
    us::entities::invoke_parts parts{.entity = "feed", .key = "k"};
    parts.type = capnp::typeId<Page>();
    parts.body = query.getRoot<capnp::AnyPointer>().asReader();
    us::post(cluster.node("a").context()->registry->find(us::watch_hub_key()),
             us::start_watch{"feeds", us::entities::make_invoke(parts), watchers.back()});
  }
  cluster.advance(5s);
  EXPECT_EQ(watchers[0]->seen, "1;2;3;") << "a single row is offered even if it is too large";
  EXPECT_EQ(watchers[1]->seen, "1;2;3;");
  EXPECT_EQ(watchers[2]->seen, "1 2;3;");
  EXPECT_EQ(watchers[3]->seen, "1 2 3;");

  watchers[1]->rows_max = 2;
  ASSERT_TRUE(cluster.client_at("a").call<Fill>(room, posts(4, 2)).wait().done());
  cluster.advance(5s);
  EXPECT_EQ(watchers[1]->seen, "1;2;3;4 5;") << "pages have their full size again";
}

TEST_F(SimulatedFeed, LogsTheEndOfAWatchOnlyIfTheCallbackCannotSeeIt) {
  const auto wrong_cursor = [](auto in) { in.setCursor("x"); };
  bool has_ended = false;
  auto& client = cluster.client_at("a");
  client.watch<Page>(room, wrong_cursor, [](Rows::Reader) {});
  client.watch<Page>(room, wrong_cursor,
                     [&](const us::update<Rows>& last) { has_ended = last.has_ended(); });
  cluster.advance(2s);
  EXPECT_TRUE(has_ended);
  EXPECT_EQ(cluster.world().timeline().count("watch_ended"), 1u);
}

us::coroutine<> post_twice_and_watch(us::caller& client, const us::ref<feed>& room,
                                     std::string& seen) {
  co_await client.call<Fill>(room, posts(1, 1));
  co_await client.call<Fill>(room, posts(2, 1));
  client.watch<Page>(room, us::detail::no_fill{},
                     [out = &seen](Rows::Reader page) { *out = describe_page(page); });
}

TEST_F(SimulatedFeed, LetsACoroutineCallAndWatch) {
  std::string seen;
  auto& client = cluster.client_at("a");
  client.spawn(post_twice_and_watch, client, room, std::ref(seen));
  EXPECT_TRUE(cluster.advance_until([&] { return seen == "1 2"; }, 10s)) << seen;
}

TEST_F(SimulatedFeed, LetsACallbackCall) {
  auto& client = cluster.client_at("a");
  std::optional<us::call_result<Rows>> page;
  client.call<Fill>(room, posts(1, 1)).then([&](auto) { page = client.call<Page>(room); });
  ASSERT_TRUE(cluster.advance_until([&] { return client.pending_count() == 0; }, 10s));
  EXPECT_EQ(describe_page(page.value().reply()), "1");
}

}  // namespace
}  // namespace stream_tests
