// Tests the receiver's rules for duplicates and restored senders on a plain map of records.
#include "actors/cluster/backup/channel_plan.hpp"
#include "actors/entity/builtin_requests.hpp"
#include "actors/entity/work/inbox.hpp"
#include "actors/entity/work/stored_record.hpp"
#include "runtime/node/context.hpp"
#include "tests/actors/entity/courier_cluster.hpp"
#include "tests/runtime/service/map_view.hpp"

namespace courier {
namespace {

class Inbox : public testing::Test {
 protected:
  struct note {
    std::uint64_t number = 0;
    std::int64_t created_ms = 0;
    std::uint32_t process = 0;
    std::uint32_t process_of_older_record = 0;
  };

  /// Delivers `notes`, and returns the reply's first event.
  std::string deliver(const std::vector<note>& notes) {
    capnp::MallocMessageBuilder body;
    auto delivery = body.initRoot<us::message::OutboxRequest>().initDeliver();
    delivery.setSource("other/0/0");
    auto listed = delivery.initMessages(static_cast<unsigned>(notes.size()));
    for (unsigned i = 0; i < listed.size(); ++i)
      listed.set(i, us::data_of(us::entities::serialize<us::message::StoredMessage>([&](auto sent) {
                   sent.setNumber(notes[i].number);
                   sent.setCreatedMillis(notes[i].created_ms);
                   sent.initSender().setProcess(notes[i].process);
                   sent.setProcess(notes[i].process_of_older_record);
                   sent.initReceiver().setName("sink");
                   sent.getReceiver().setKey(us::data_of("k"));
                   sent.setType(capnp::typeId<Note>());
                   sent.setBody(us::data_of(us::entities::serialize<Note>([](auto) {})));
                 })));
    capnp::MallocMessageBuilder reply;
    const auto bound = bind_service(host_, *host_->find_service("courier"));
    bound.find(capnp::typeId<us::message::OutboxRequest>())
        ->run(records_, body.getRoot<capnp::AnyPointer>().asReader(), reply);
    const auto events = reply.getRoot<us::message::OutboxReply>().asReader().getEvents();
    return events.size() == 0 ? "" : events[0].cStr();
  }
  std::uint64_t handled() {
    return us::entities::stored_record<Sink> {
      records_.get(us::entities::stored_entity_key("sink", "k"))
      } -> getCount();
  }

  courier_cluster cluster_{{.nodes = 1}};
  std::shared_ptr<const us::entities::entity_host> host_ =
      cluster_.node("a").context()->entity_host;
  us::test::map_view records_;
};

TEST_F(Inbox, IgnoresRepeatedAndLateBatches) {
  EXPECT_EQ(deliver({{1, 100}, {2, 100}}), "");
  EXPECT_EQ(deliver({{2, 100}, {3, 101}}), "");
  EXPECT_EQ(deliver({{1, 100}, {2, 100}}), "");
  EXPECT_EQ(handled(), 3u);
}

TEST_F(Inbox, HandlesTheNewMessagesOfASenderThatWasRestoredFromABackup) {
  deliver({{1, 100}, {2, 200}, {3, 300}});
  EXPECT_THAT(deliver({{1, 100}, {2, 900}}), HasSubstr("other/0 has lost data or was restored"));
  EXPECT_EQ(handled(), 4u);
}

TEST_F(Inbox, HandlesTheNewMessagesOfASenderThatHasLostCommitsAndTime) {
  deliver({{1, 100, 7}, {2, 200, 7}, {3, 300, 7}});
  EXPECT_THAT(deliver({{1, 100, 7}, {2, 100, 9}, {3, 101, 9}}), HasSubstr("other/0 has lost data"));
  EXPECT_EQ(handled(), 5u);
  deliver({{2, 200, 7}, {3, 300, 7}});
  deliver({{2, 100, 9}, {3, 101, 9}});
  EXPECT_EQ(handled(), 5u);
}

TEST_F(Inbox, FindsTheProcessInAnOlderRecord) {
  deliver({{1, 100, 7}, {2, 200, 7}});
  deliver({{.number = 2, .created_ms = 200, .process_of_older_record = 7}});
  EXPECT_EQ(handled(), 2u);
  deliver({{.number = 2, .created_ms = 100, .process_of_older_record = 9}});
  deliver({{2, 100, 9}});
  EXPECT_EQ(handled(), 3u);
}

TEST_F(Inbox, IgnoresTheDuplicatesOfMoreProcessesThanItLists) {
  std::vector<note> notes;
  for (std::uint32_t i = 1; i <= 4 * us::entities::inbox::processes_max; ++i) {
    // Two leaders take turns, one of which restarts each time.
    notes.push_back({i, 100, i % 2 == 0 ? 1000 : i});
    EXPECT_EQ(deliver(notes), "");
    EXPECT_EQ(handled(), i);
  }
}

TEST_F(Inbox, DecidesWhichMessagesMoveToMorePartitions) {
  deliver({{1, 100, 7}, {2, 200, 7}});
  const us::entities::stored_position inbox{records_.get(
      us::entities::hidden_key{0, us::entities::section::inbox, "other/0/0"}.stored())};
  const us::backup::channel_ends channel{.from_service = "other", .to_service = "courier"};
  us::backup::channel_plan plan;
  plan.set_inbox(channel, *inbox);
  plan.add_message(channel, {.old_number = 1, .created_ms = 100, .process = 7});
  plan.add_message(channel, {.old_number = 2, .created_ms = 100, .process = 9});
  plan.assign_numbers();
  EXPECT_EQ(plan.find(channel, 1)->number, 0u);
  EXPECT_EQ(plan.find(channel, 2)->number, 1u);
}

TEST_F(Inbox, ReportsNoLossAfterEitherServiceWasDeletedAndAddedAgain) {
  const auto record_deletion = [this](const std::string& service) {
    auto next = *host_->node().view();
    next.deleted_services = {{service, ++next.version}};
    ASSERT_TRUE(host_->node().views->publish(std::move(next)));
  };
  record_deletion("courier");
  EXPECT_EQ(deliver({{5, 100, 7}}), "");
  EXPECT_THAT(deliver({{8, 200, 7}}), HasSubstr("courier has lost data"));
  record_deletion("other");
  EXPECT_EQ(deliver({{1, 300, 9}, {2, 300, 9}, {3, 300, 9}}), "");
  EXPECT_THAT(deliver({{2, 400, 11}}), HasSubstr("other/0 has lost data"));
  EXPECT_EQ(handled(), 6u);
}

TEST_F(Inbox, ReportsAGapAfterItsOwnRestore) {
  EXPECT_THAT(deliver({{5, 100}}), HasSubstr("courier has lost data or was restored"));
  EXPECT_EQ(handled(), 1u);
}

}  // namespace
}  // namespace courier
