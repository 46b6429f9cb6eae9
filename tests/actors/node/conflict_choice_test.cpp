// Tests that a program with several writers must say how its conflicts end.
#include <understudy/testing.hpp>

#include <gmock/gmock.h>

#include "tests/actors/application/plain/plain.capnp.h"
#include "tests/actors/replication/multi_writer/crdt/merges.capnp.h"
#include "tests/support/record_counter.capnp.h"

namespace plain::conflicts {
namespace {

namespace us = understudy;
using testing::HasSubstr;

template <class State>
struct holder : us::entity<State> {
  using requests = us::list<Locate>;
  static constexpr bool tolerates_repeats = true;  // Other tests send with these states.
  void on(Locate::Reader) {}
};

us::service with_records() {
  us::service service{"shop"};
  service.on<Locate, us::no_reply>([](Locate::Reader) { return std::string{"key"}; },
                                   [](us::record<Add>&, Locate::Reader, us::no_reply::Builder) {});
  return service;
}

template <class State>
us::service with_entity() {
  return us::service{"shop"}.add<holder<State>>("holder");
}

/// Returns why the simulator refuses `service` under both patterns, or an empty string.
std::string refusal(const us::service& service,
                    us::conflict_policy conflicts = us::conflict_policy::newest) {
  std::set<std::string> texts;
  for (const auto pattern :
       {us::replication_pattern::leader_leader, us::replication_pattern::leaderless}) {
    try {
      const us::simulated_cluster cluster{{.replication = pattern, .conflicts = conflicts},
                                          service};
      texts.insert("");
    } catch (const std::invalid_argument& e) {
      texts.insert(e.what());
    }
  }
  EXPECT_EQ(texts.size(), 1u);
  return *texts.begin();
}

TEST(ConflictChoice, IsDemandedWithTheClassTheLossAndTheCures) {
  EXPECT_THAT(
      refusal(with_entity<Add>()),
      testing::AllOf(HasSubstr("the class "), HasSubstr("holder<"), HasSubstr("the result is 6"),
                     HasSubstr("$Merge.counter"), HasSubstr("merge<Add>()"),
                     HasSubstr("last_write_wins<Add>()"), HasSubstr("leader-follower")));
  EXPECT_THAT(refusal(with_records()), HasSubstr("the record type Add"));
}

TEST(ConflictChoice, IsAnAnnotationAMergeFunctionOrLastWriteWins) {
  EXPECT_EQ(refusal(with_entity<counter::Total>()), "");
  EXPECT_EQ(refusal(with_entity<Add>().merge<Add>([](const auto&, Add::Builder) {})), "");
  EXPECT_EQ(refusal(with_entity<Add>().last_write_wins<Add>()), "");
  EXPECT_EQ(refusal(us::service{"shop"}.last_write_wins<Add>().add<holder<Add>>("holder")), "");
  EXPECT_EQ(refusal(with_records().last_write_wins<Add>()), "");
  EXPECT_EQ(refusal(with_entity<Locate>()), "") << "a state without fields has nothing to lose";
}

TEST(ConflictChoice, IsDemandedForEachFieldOfAnAnnotatedRecord) {
  EXPECT_THAT(refusal(with_entity<merges::NamedVisits>()),
              testing::AllOf(HasSubstr("NamedVisits.name"), HasSubstr("$Merge.newest")));
  EXPECT_THAT(refusal(with_entity<merges::UncountedPoll>()), HasSubstr("PlainTally.votes"));
  EXPECT_THAT(refusal(with_entity<merges::FieldsArticle>(), us::conflict_policy::siblings),
              HasSubstr("FieldsArticle.title"));
  EXPECT_EQ(refusal(with_entity<merges::NamedVisits>().last_write_wins<merges::NamedVisits>()), "");
  EXPECT_EQ(refusal(with_entity<merges::Article>()), "");
  EXPECT_EQ(refusal(with_entity<merges::Shapes>()), "");
}

TEST(ConflictChoice, ForATypeThatIsNotStoredChangesNothing) {
  us::service service{"shop"};
  service.on<Locate, us::no_reply>(
      [](Locate::Reader) { return std::string{"key"}; },
      [](us::record<counter::Total>&, Locate::Reader, us::no_reply::Builder) {});
  service.last_write_wins<Add>();
  us::simulated_cluster cluster{{.replication = us::replication_pattern::leaderless}, service};
  cluster.advance(std::chrono::seconds{3});
  EXPECT_TRUE(cluster.node("a").running()) << cluster.node("a").exit_message();
}

TEST(ConflictChoice, IsSiblingsOnlyForRecords) {
  EXPECT_EQ(refusal(with_records(), us::conflict_policy::siblings), "");
  EXPECT_NE(refusal(with_entity<Add>(), us::conflict_policy::siblings), "");
}

}  // namespace
}  // namespace plain::conflicts
