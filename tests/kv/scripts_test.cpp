// The scripts by which client libraries release and extend their locks.
#include "apps/kv/scripts/known_scripts.hpp"
#include "apps/kv/scripts/sha1.hpp"
#include "tests/kv/in_process_kv.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kv::test {
namespace {

using testing::StartsWith;

// As Redis' documentation shows it.
constexpr char release[] =
    "if redis.call(\"get\",KEYS[1]) == ARGV[1] then return redis.call(\"del\",KEYS[1]) else return "
    "0 "
    "end";

TEST(Sha1, OfKnownTexts) {
  EXPECT_EQ(sha1(""), "da39a3ee5e6b4b0d3255bfef95601890afd80709");
  EXPECT_EQ(sha1("abc"), "a9993e364706816aba3e25717850c26c9cd0d89d");
  EXPECT_EQ(sha1("abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq"),
            "84983e441c3bd26ebaae4aa1f95129e5e54670f1");
  EXPECT_EQ(sha1(std::string(1'000'000, 'a')), "34aa973cd4c4daa4f61eeb2bdbad27316534016f");
}

TEST(KnownScripts, AreKnownHoweverTheyAreLaidOut) {
  const auto* known = find_script_by_text(release);
  ASSERT_NE(known, nullptr);
  EXPECT_EQ(
      find_script_by_text("-- releases a lock\n  if redis.call('GET', KEYS[1]) == ARGV[1]\r\n"
                          "then\n\treturn redis.call('del', KEYS[1]);\nelse return 0 end -- ok"),
      known);
  EXPECT_EQ(find_script_by_text("return 1"), nullptr);
  EXPECT_EQ(find_script_by_text(std::string{release} + " return 1"), nullptr);
  EXPECT_EQ(find_script_by_text("--[[ x\n]] " + std::string{release}), nullptr);
}

struct Scripts : testing::Test {
  /// As the service executes it, whose edge has made the digest.
  std::int64_t run(const char* digest, const std::vector<std::string>& keys,
                   const std::vector<std::string>& values) {
    std::vector<std::string> words{"EVALSHA", digest, std::to_string(keys.size())};
    words.insert(words.end(), keys.begin(), keys.end());
    words.insert(words.end(), values.begin(), values.end());
    const auto reply = server.answer(words);
    capnp::FlatArrayMessageReader reader{understudy::as_words(reply),
                                         understudy::record_reader_options()};
    const auto answer = reader.getRoot<Reply>();
    return answer.isInteger() ? answer.getInteger() : -1;
  }
  std::string left(const std::string& key) { return server.command({"PTTL", key}); }
  std::string ask(const std::vector<std::string>& words) { return server.command(words); }

  in_process_kv server;
};

TEST_F(Scripts, ReleaseOnlyTheOwnLock) {
  ask({"SET", "lock", "mine", "NX", "PX", "1000"});
  EXPECT_EQ(ask({"EVAL", release, "1", "lock", "yours"}), ":0\r\n");
  EXPECT_EQ(ask({"EVAL", release, "1", "lock", "mine"}), ":1\r\n");
  EXPECT_EQ(ask({"EVAL", release, "1", "lock", "mine"}), ":0\r\n");
  EXPECT_EQ(ask({"EXISTS", "lock"}), ":0\r\n");
  ask({"SET", "lock", "mine", "PX", "10"});
  server.view.now += 10;
  EXPECT_EQ(ask({"EVAL", release, "1", "lock", "mine"}), ":0\r\n") << "it had ended";
}

// redis-py's extend(), with the third value "0" and "1", and reacquire().
TEST_F(Scripts, ExtendOnlyTheOwnLock) {
  constexpr char extend[] = "f450802dd75d333e0f6e746befbe093331bc1869";
  constexpr char renew[] = "7e5b8b1c8492617cc2e01b1f67de23df28f74ccb";
  ask({"SET", "lock", "mine", "PX", "1000"});
  EXPECT_EQ(run(extend, {"lock"}, {"yours", "500", "0"}), 0);
  EXPECT_EQ(run(extend, {"lock"}, {"mine", "500", "0"}), 1);
  EXPECT_EQ(left("lock"), ":1500\r\n");
  EXPECT_EQ(run(extend, {"lock"}, {"mine", "500", "1"}), 1);
  EXPECT_EQ(left("lock"), ":500\r\n");
  EXPECT_EQ(run(renew, {"lock"}, {"yours", "900"}), 0);
  EXPECT_EQ(run(renew, {"lock"}, {"mine", "900"}), 1);
  EXPECT_EQ(left("lock"), ":900\r\n");
  EXPECT_EQ(run(extend, {"lock"}, {"mine", "soon", "0"}), -1);
  EXPECT_EQ(left("lock"), ":900\r\n");
  ask({"SET", "lock", "mine"});
  EXPECT_EQ(run(extend, {"lock"}, {"mine", "500", "0"}), 0) << "it has no end to move";
  EXPECT_EQ(run(extend, {"lock"}, {"mine", "500", "1"}), 0);
  EXPECT_EQ(left("lock"), ":-1\r\n");
}

// Redlock of node.js takes several keys, all or none.
TEST_F(Scripts, HoldAllKeysOrNone) {
  constexpr char acquire[] = "d4e6fca49c680bb234bf373ae1a42e30a8ff8a08";
  constexpr char extend[] = "04401a2dcbdc523ea08ed84c75cca97e9929a74a";
  constexpr char release_all[] = "12c93ff475b2fa8badc1bcee7255b6a36daa3582";
  EXPECT_EQ(run(acquire, {"a", "b"}, {"mine", "1000"}), 2);
  EXPECT_EQ(run(acquire, {"c", "b"}, {"yours", "1000"}), 0);
  EXPECT_EQ(ask({"EXISTS", "c"}), ":0\r\n");
  EXPECT_EQ(run(extend, {"a", "b"}, {"yours", "5000"}), 0);
  EXPECT_EQ(run(extend, {"a", "b"}, {"mine", "5000"}), 2);
  EXPECT_EQ(left("b"), ":5000\r\n");
  ask({"SET", "b", "yours"});
  EXPECT_EQ(run(release_all, {"a", "b"}, {"mine"}), 1);
  EXPECT_EQ(ask({"MGET", "a", "b"}), "*2\r\n$-1\r\n$5\r\nyours\r\n");
}

// NOSCRIPT makes a library send the text; from then on its digest will do.
TEST_F(Scripts, AreCalledByTheDigestOfATextThatWasSent) {
  const auto digest = sha1(release);
  ask({"SET", "lock", "mine"});
  EXPECT_THAT(ask({"EVALSHA", digest, "1", "lock", "mine"}), StartsWith("-NOSCRIPT "));
  EXPECT_EQ(ask({"SCRIPT", "EXISTS", digest}), "*1\r\n:0\r\n");
  EXPECT_EQ(ask({"SCRIPT", "LOAD", release}), "$40\r\n" + digest + "\r\n");
  EXPECT_EQ(ask({"SCRIPT", "EXISTS", digest}), "*1\r\n:1\r\n");
  EXPECT_EQ(ask({"EVALSHA", digest, "1", "lock", "mine"}), ":1\r\n");
}

TEST_F(Scripts, OfAnyOtherKindAreRefusedBeforeATransactionBegins) {
  EXPECT_THAT(ask({"EVAL", "return 1", "0"}), StartsWith("-ERR kv runs no Lua: "));
  EXPECT_THAT(ask({"SCRIPT", "LOAD", "return 1"}), StartsWith("-ERR kv runs no Lua: "));
  ask({"MULTI"});
  ask({"SET", "k", "v"});
  EXPECT_THAT(ask({"EVAL", "return 1", "0"}), StartsWith("-ERR kv runs no Lua: "));
  EXPECT_THAT(ask({"EXEC"}), StartsWith("-EXECABORT "));
  EXPECT_EQ(ask({"EXISTS", "k"}), ":0\r\n");
}

TEST_F(Scripts, TakePartInTransactions) {
  ask({"SET", "lock", "mine"});
  ask({"MULTI"});
  EXPECT_EQ(ask({"EVAL", release, "1", "lock", "mine"}), "+QUEUED\r\n");
  ask({"EXISTS", "lock"});
  EXPECT_EQ(ask({"EXEC"}), "*2\r\n:1\r\n:0\r\n");
}

}  // namespace
}  // namespace kv::test
