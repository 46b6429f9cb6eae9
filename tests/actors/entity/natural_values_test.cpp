// Tests that natural code keeps its values, and that what it writes can be read and loses nothing.
#include <understudy/alone.hpp>
#include <understudy/entity.hpp>
#include <understudy/json.hpp>
#include <understudy/testing.hpp>

#include <gmock/gmock.h>

#include <cmath>
#include <limits>

#include "tests/actors/entity/natural.capnp.h"

namespace natural {
namespace {

namespace us = understudy;
using namespace std::chrono_literals;
using testing::HasSubstr;

struct profile : us::entity<Profile> {
  using requests =
      us::list<Rename, RenameRow, Tag, Count, Fill, Show, Resume, Trim, Erase, Measure>;
  using messages = us::list<Expire>;
  using tables = us::list<us::table<Profile, "rows">>;

  void on(Rename::Reader in) {
    edit();
    const auto old = read().getName();
    edit().setName(in.getName());
    edit().setPrevious(old.cStr());
    timer<Expire>(1h);
  }
  Profile::Reader on(RenameRow::Reader in) {
    auto row = rows<Profile>().edit("k");
    const auto old = rows<Profile>().read("k");
    row.setName(in.getName());
    row.setPrevious(old.getName());
    return rows<Profile>().read("k");
  }
  void on(Tag::Reader in) {
    auto state = edit();
    const auto old = read().getTags();
    auto tags = state.initTags(old.size() + 1);
    for (unsigned i = 0; i < old.size(); ++i) tags.set(i, old[i]);
    tags.set(old.size(), in.getText());
  }
  void on(Count::Reader in) {
    edit().initPhoto(in.getPhotoBytes());
    for (unsigned i = 0; i < in.getTimes(); ++i) edit().setCount(read().getCount() + 1);
  }
  void on(Fill::Reader in) {
    for (unsigned i = 0; i < in.getRows(); ++i)
      rows<Profile>().append().initPhoto(in.getRowBytes());
  }
  void on(Show::Reader in, Profile::Builder out) const {
    const auto page = rows<Profile>().after("", 1000);
    out.setCount(page.size());
    if (in.getAsksForMore() && page.has_more()) out.setName("more");
  }
  void on(Resume::Reader in, Profile::Builder out) const {
    const auto page = rows<Profile>().after(in.getCursor(), 5);
    out.setName(page.cursor());
    if (in.getAsksForGap() && page.has_gap()) out.setPrevious("gap");
  }
  void on(Trim::Reader) { rows<Profile>().trim(10); }
  void on(Erase::Reader) { erase(); }
  void on(Expire::Reader) { erase(); }
  void on(Measure::Reader) const {}
};

auto named(const char* name) {
  return [name](auto out) { out.setName(name); };
}

TEST(NaturalCode, KeepsWhatReadHasShownOfAStateAndARow) {
  us::alone<profile> it{"k"};
  for (const auto* name : {"ann", "bob"}) ASSERT_TRUE(it.call<Rename>(named(name)).done());
  EXPECT_STREQ(it.read().getPrevious().cStr(), "ann");

  for (const auto* text : {"red", "blue"})
    ASSERT_TRUE(it.call<Tag>([text](auto tag) { tag.setText(text); }).done());
  EXPECT_STREQ(it.read().getTags()[0].cStr(), "red");

  ASSERT_TRUE(it.call<RenameRow>(named("eve")).done());
  EXPECT_STREQ(it.call<RenameRow>(named("joe")).reply().getPrevious().cStr(), "eve");
}

TEST(NaturalCode, KeepsWhatReadHasShownOfARecord) {
  us::service people{"people"};
  people.on<Rename, Profile>(
      [](Rename::Reader) { return std::string{"k"}; },
      [](us::record<Profile>& stored, Rename::Reader in, Profile::Builder out) {
        const auto first = stored.read();
        auto edited = stored.edit();
        const auto second = stored.read();
        stored.erase();
        stored.reset().setName(in.getName());
        out.setName(first.getName());
        out.setPrevious(second.getName());
        out.initTags(1).set(0, edited.getName());
      });
  us::simulated_cluster cluster{{.nodes = 1}, people};
  const auto rename = [&](const char* name) {
    return cluster.client_at("a")
        .call<Rename, Profile>(us::service_ref{"people"}, named(name))
        .wait();
  };
  ASSERT_TRUE(rename("ann").done());
  const auto old = rename("bob").reply();
  EXPECT_STREQ(old.getName().cStr(), "ann");
  EXPECT_STREQ(old.getPrevious().cStr(), "ann");
  EXPECT_STREQ(old.getTags()[0].cStr(), "ann");
}

// A copy for each read would take 100 GB, and exceed the handler's limit on its reads.
TEST(NaturalCode, ReadsALargeStateAnyNumberOfTimes) {
  us::alone<profile> it{"k"};
  const auto counted = it.call<Count>([](auto in) {
    in.setTimes(100'000);
    in.setPhotoBytes(1'000'000);
  });
  ASSERT_TRUE(counted.done()) << counted.error_message();
  EXPECT_EQ(it.read().getCount(), 100'000U);
}

TEST(NaturalCode, FailsIfItTakesAShortenedPageForAWholeOne) {
  us::alone<profile> it{"k"};
  const auto fill = [](auto in) {
    in.setRows(30);
    in.setRowBytes(100'000);
  };
  ASSERT_TRUE(it.call<Fill>(fill).done());
  EXPECT_EQ(it.call<Show>().reply().getCount(), 30U);

  ASSERT_TRUE(it.call<Fill>(fill).done());
  EXPECT_THAT(it.call<Show>().error_message(), HasSubstr("has_more()"));
  const auto page = it.call<Show>([](auto in) { in.setAsksForMore(true); }).reply();
  EXPECT_STREQ(page.getName().cStr(), "more");
}

TEST(NaturalCode, FailsIfItOverlooksRowsThatWereTrimmedBehindItsCursor) {
  us::alone<profile> it{"k"};
  const auto resume = [&it](const std::string& cursor, bool asks_for_gap) {
    return it.call<Resume>([&](auto in) {
      in.setCursor(cursor);
      in.setAsksForGap(asks_for_gap);
    });
  };
  ASSERT_TRUE(it.call<Fill>([](auto in) { in.setRows(15); }).done());
  const std::string at_fifth_row = resume("", false).reply().getName();
  ASSERT_TRUE(it.call<Trim>().done());
  EXPECT_TRUE(resume(at_fifth_row, false).done());

  ASSERT_TRUE(it.call<Fill>([](auto in) { in.setRows(1); }).done());
  ASSERT_TRUE(it.call<Trim>().done());
  EXPECT_THAT(resume(at_fifth_row, false).error_message(), HasSubstr("has_gap()"));
  EXPECT_STREQ(resume(at_fifth_row, true).reply().getPrevious().cStr(), "gap");
  EXPECT_TRUE(resume("", false).done());
}

TEST(NaturalCode, TrimsThousandsOfRowsAtOnce) {
  us::alone<profile> it{"k"};
  ASSERT_TRUE(it.call<Fill>([](auto in) { in.setRows(3000); }).done());
  ASSERT_TRUE(it.call<Trim>().done());
  EXPECT_EQ(it.call<Show>().reply().getCount(), 10U);
}

TEST(NaturalCode, IsNotErasedByATimerFromBeforeAnErasure) {
  us::alone<profile> it{"k"};
  ASSERT_TRUE(it.call<Rename>(named("ann")).done());
  ASSERT_TRUE(it.call<Erase>().done());
  ASSERT_TRUE(it.call<Tag>().done());
  it.advance(2h);
  EXPECT_TRUE(it.exists());
}

TEST(NaturalCode, GetsOnlyFiniteNumbersUnlessTheFieldAllowsOthers) {
  constexpr auto infinity = std::numeric_limits<float>::infinity();
  us::alone<profile> it{"k"};
  const auto error_of = [&](auto fill) { return it.call<Measure>(fill).error_message(); };
  EXPECT_THAT(error_of([](auto in) { in.setAmount(std::nan("")); }), HasSubstr("Measure.amount"));
  EXPECT_THAT(error_of([](auto in) { in.setShare(-infinity); }), HasSubstr("Measure.share"));
  EXPECT_THAT(error_of([](auto in) { in.initSamples(3).set(2, infinity); }),
              HasSubstr("Measure.samples"));
  EXPECT_THAT(error_of([](auto in) { in.initInner().setAmount(infinity); }),
              HasSubstr("Measure.amount"));
  EXPECT_EQ(error_of([](auto in) {
              in.setShare(std::numeric_limits<float>::max());
              in.setLimit(infinity);
            }),
            "");
}

TEST(NaturalCode, ParsesOnlyFiniteNumbersUnlessTheFieldAllowsOthers) {
  const auto error_of = [](std::string_view json) {
    capnp::MallocMessageBuilder memory;
    const auto parsed = us::from_json(json, memory.initRoot<Measure>());
    return parsed ? "" : parsed.error().text;
  };
  EXPECT_THAT(error_of(R"({"amount":"NaN"})"), HasSubstr("Measure.amount must be a finite number"));
  EXPECT_THAT(error_of(R"({"inner":{"samples":[1,"-Infinity"]}})"), HasSubstr("Measure.samples"));
  EXPECT_EQ(error_of(R"({"amount":1e308,"limit":"Infinity"})"), "");
}

struct thread : us::entity<Comment> {
  using requests = us::list<Answer, Rename>;
  void on(Answer::Reader) {
    auto newest = edit();
    while (newest.hasReplies()) newest = newest.getReplies()[0];
    newest.initReplies(1)[0].setText("me too");
  }
  void on(Rename::Reader in) { edit().setText(in.getName()); }
};

TEST(NaturalCode, CannotNestAStateBeyondWhatCanBeRead) {
  us::alone<thread> it{"k"};
  for (int i = 0; i < 31; ++i) ASSERT_TRUE(it.call<Answer>().done()) << i;
  EXPECT_THAT(it.call<Answer>().error_message(), HasSubstr("more than 64 levels"));
  EXPECT_TRUE(it.call<Rename>(named("title")).done());
}

/// An entity of an older version. `Plant` stores what the newer version would have stored.
struct customer : us::entity<OldCustomer> {
  using requests = us::list<Plant, Erase, Move, MoveLater>;
  static constexpr bool public_state = true;

  void on(Plant::Reader) {
    capnp::MallocMessageBuilder memory;
    auto newer = memory.initRoot<NewCustomer>();
    newer.initAddress().setZip("1010");
    for (auto each : newer.initFormer(3)) each.setZip("2020");
    newer.getFormer()[0].setCity("Linz");
    edit(memory.getRoot<capnp::AnyPointer>().asReader().getAs<OldCustomer>());
  }
  void on(Move::Reader in) {
    edit().setMoves(read().getMoves() + 1);
    switch (in.getHow()) {
      case Move::How::IN_PLACE: return edit().getAddress().setCity("Graz");
      case Move::How::ANEW: return edit().initAddress().setCity("Graz");
      case Move::How::REBUILDING_THE_LIST: return edit().initFormer(1)[0].setCity("Graz");
      case Move::How::ROTATING_THE_LIST: {
        const auto rest =
            us::erase_if(read().getFormer(), [](auto each) { return each.hasCity(); });
        return edit().setFormer(us::append(rest, [](auto) {}));
      }
      case Move::How::SHORTENING_THE_LIST: break;
    }
    edit().setFormer(us::owned_list<OldAddress>{{read().getFormer()[0]}});
  }
  void on(Erase::Reader) { edit().disownAddress(); }
  void on(MoveLater::Reader in) {
    auto move = in.getByTimer() ? timer<Move>(1s) : send<Move>(us::ref<customer>{key()});
    move.setHow(Move::How::ANEW);
  }
};

auto moving(Move::How how) {
  return [how](Move::Builder out) { out.setHow(how); };
}

TEST(NaturalCode, CannotDropTheFieldsOfANewerVersion) {
  us::alone<customer> it{"k"};
  ASSERT_TRUE(it.call<Plant>().done());
  for (const auto how : {Move::How::ANEW, Move::How::REBUILDING_THE_LIST})
    EXPECT_THAT(it.call<Move>(moving(how)).error_message(),
                HasSubstr("would drop a field of OldAddress"));
  for (const auto how :
       {Move::How::IN_PLACE, Move::How::ROTATING_THE_LIST, Move::How::SHORTENING_THE_LIST})
    EXPECT_TRUE(it.call<Move>(moving(how)).done());
}

TEST(NaturalCode, WaitsWithAMessageOrATimerThatWouldDropAField) {
  us::service customers{"customers"};
  customers.add<customer>("customer");
  us::simulated_cluster cluster{{.nodes = 1}, customers};
  auto& client = cluster.client_at("a");
  for (const bool by_timer : {false, true}) {
    const us::ref<customer> one{by_timer ? "timer" : "message"};
    ASSERT_TRUE(client.call<Plant>(one).wait().done());
    ASSERT_TRUE(
        client.call<MoveLater>(one, [&](auto in) { in.setByTimer(by_timer); }).wait().done());
    cluster.advance(10s);
    EXPECT_EQ(client.read(one).wait().reply().getMoves(), 0U);

    // Once the entity has lost the field, the work goes on.
    ASSERT_TRUE(client.call<Erase>(one).wait().done());
    cluster.advance(1min);
    EXPECT_EQ(client.read(one).wait().reply().getMoves(), 1U);
  }
  EXPECT_EQ(cluster.dead_letter_count(), 0U);
}

}  // namespace
}  // namespace natural
