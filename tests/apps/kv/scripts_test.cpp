// Tests, in process, the built-in equivalents of the Lua scripts that Redis client libraries use to
// acquire, extend and release locks.
#include "apps/kv/scripts/known_scripts.hpp"
#include "apps/kv/scripts/sha1.hpp"
#include "tests/apps/kv/in_process_kv.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kv::test {
namespace {

using testing::StartsWith;

// The lock release script from the Redis documentation.
constexpr char release[] =
    "if redis.call(\"get\",KEYS[1]) == ARGV[1] then return redis.call(\"del\",KEYS[1]) else return "
    "0 "
    "end";

TEST(Sha1, MatchesKnownTestVectors) {
  EXPECT_EQ(sha1(""), "da39a3ee5e6b4b0d3255bfef95601890afd80709");
  EXPECT_EQ(sha1("abc"), "a9993e364706816aba3e25717850c26c9cd0d89d");
  EXPECT_EQ(sha1("abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq"),
            "84983e441c3bd26ebaae4aa1f95129e5e54670f1");
  EXPECT_EQ(sha1(std::string(1'000'000, 'a')), "34aa973cd4c4daa4f61eeb2bdbad27316534016f");
}

TEST(KnownScripts, AreRecognizedRegardlessOfFormatting) {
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
  /// Runs EVALSHA directly on the service, with a digest that the frontend would normally compute.
  /// Returns the integer reply, or -1 for any other reply.
  std::int64_t run(const char* digest, const std::vector<std::string>& keys,
                   const std::vector<std::string>& values) {
    std::vector<std::string> words{"EVALSHA", digest, std::to_string(keys.size())};
    words.insert(words.end(), keys.begin(), keys.end());
    words.insert(words.end(), values.begin(), values.end());
    const auto reply = server.execute_command(words);
    capnp::FlatArrayMessageReader reader{understudy::as_words(reply),
                                         understudy::record_reader_options()};
    const auto answer = reader.getRoot<Reply>();
    return answer.isInteger() ? answer.getInteger() : -1;
  }
  std::string remaining_ttl(const std::string& key) { return server.command({"PTTL", key}); }
  std::string execute(const std::vector<std::string>& words) { return server.command(words); }

  in_process_kv server;
};

// animir/node-rate-limiter-flexible#97. The text is the script of version 11.7.
TEST_F(Scripts, CountPointsInAFixedWindow) {
  const auto consume = [&](const char* key, const char* points, const char* seconds) {
    return execute(
        {"EVAL",
         "redis.call('set', KEYS[1], 0, 'EX', ARGV[2], 'NX') local consumed = "
         "redis.call('incrby', KEYS[1], ARGV[1]) local ttl = redis.call('pttl', KEYS[1]) "
         "if ttl == -1 then redis.call('expire', KEYS[1], ARGV[2]) ttl = 1000 * ARGV[2] "
         "end return {consumed, ttl}",
         "1", key, points, seconds, "3", "60"});
  };
  EXPECT_EQ(consume("u", "1", "60"), "*2\r\n:1\r\n:60000\r\n");
  EXPECT_EQ(consume("u", "2", "90"), "*2\r\n:3\r\n:60000\r\n");
  EXPECT_EQ(consume("u", "-1", "60"), "*2\r\n:2\r\n:60000\r\n");
  execute({"SET", "persistent", "5"});
  EXPECT_EQ(consume("persistent", "1", "7"), "*2\r\n:6\r\n:7000\r\n");
  execute({"SET", "text", "x"});
  EXPECT_THAT(consume("text", "1", "7"), StartsWith("-ERR value is not an integer"));
  EXPECT_THAT(consume("new", "1", "0"), StartsWith("-ERR invalid expire time"));
  EXPECT_EQ(remaining_ttl("new"), ":-2\r\n");
}

TEST_F(Scripts, ReleaseALockOnlyForItsHolder) {
  execute({"SET", "lock", "mine", "NX", "PX", "1000"});
  EXPECT_EQ(execute({"EVAL", release, "1", "lock", "yours"}), ":0\r\n");
  EXPECT_EQ(execute({"EVAL", release, "1", "lock", "mine"}), ":1\r\n");
  EXPECT_EQ(execute({"EVAL", release, "1", "lock", "mine"}), ":0\r\n");
  EXPECT_EQ(execute({"EXISTS", "lock"}), ":0\r\n");
  execute({"SET", "lock", "mine", "PX", "10"});
  server.view.now += 10;
  EXPECT_EQ(execute({"EVAL", release, "1", "lock", "mine"}), ":0\r\n") << "the lock has expired";
}

// Covers extend() of redis-py, with "0" (add to the TTL) and "1" (replace the TTL), and
// reacquire().
TEST_F(Scripts, ExtendALockOnlyForItsHolder) {
  constexpr char extend[] = "f450802dd75d333e0f6e746befbe093331bc1869";
  constexpr char renew[] = "7e5b8b1c8492617cc2e01b1f67de23df28f74ccb";
  execute({"SET", "lock", "mine", "PX", "1000"});
  EXPECT_EQ(run(extend, {"lock"}, {"yours", "500", "0"}), 0);
  EXPECT_EQ(run(extend, {"lock"}, {"mine", "500", "0"}), 1);
  EXPECT_EQ(remaining_ttl("lock"), ":1500\r\n");
  EXPECT_EQ(run(extend, {"lock"}, {"mine", "500", "1"}), 1);
  EXPECT_EQ(remaining_ttl("lock"), ":500\r\n");
  EXPECT_EQ(run(renew, {"lock"}, {"yours", "900"}), 0);
  EXPECT_EQ(run(renew, {"lock"}, {"mine", "900"}), 1);
  EXPECT_EQ(remaining_ttl("lock"), ":900\r\n");
  EXPECT_EQ(run(extend, {"lock"}, {"mine", "soon", "0"}), -1);
  EXPECT_EQ(remaining_ttl("lock"), ":900\r\n");
  execute({"SET", "lock", "mine"});
  EXPECT_EQ(run(extend, {"lock"}, {"mine", "500", "0"}), 0) << "the key has no TTL to extend";
  EXPECT_EQ(run(extend, {"lock"}, {"mine", "500", "1"}), 0);
  EXPECT_EQ(remaining_ttl("lock"), ":-1\r\n");
}

// The Node.js Redlock library locks several keys atomically.
TEST_F(Scripts, LockAllKeysOrNone) {
  constexpr char acquire[] = "d4e6fca49c680bb234bf373ae1a42e30a8ff8a08";
  constexpr char extend[] = "04401a2dcbdc523ea08ed84c75cca97e9929a74a";
  constexpr char release_all[] = "12c93ff475b2fa8badc1bcee7255b6a36daa3582";
  EXPECT_EQ(run(acquire, {"a", "b"}, {"mine", "1000"}), 2);
  EXPECT_EQ(run(acquire, {"c", "b"}, {"yours", "1000"}), 0);
  EXPECT_EQ(execute({"EXISTS", "c"}), ":0\r\n");
  EXPECT_EQ(run(extend, {"a", "b"}, {"yours", "5000"}), 0);
  EXPECT_EQ(run(extend, {"a", "b"}, {"mine", "5000"}), 2);
  EXPECT_EQ(remaining_ttl("b"), ":5000\r\n");
  execute({"SET", "b", "yours"});
  EXPECT_EQ(run(release_all, {"a", "b"}, {"mine"}), 1);
  EXPECT_EQ(execute({"MGET", "a", "b"}), "*2\r\n$-1\r\n$5\r\nyours\r\n");
}

// On NOSCRIPT, a client library sends the script's text. After that, the digest is sufficient.
TEST_F(Scripts, CanBeCalledByDigestOnceLoaded) {
  const auto digest = sha1(release);
  execute({"SET", "lock", "mine"});
  EXPECT_THAT(execute({"EVALSHA", digest, "1", "lock", "mine"}), StartsWith("-NOSCRIPT "));
  EXPECT_EQ(execute({"SCRIPT", "EXISTS", digest}), "*1\r\n:0\r\n");
  EXPECT_EQ(execute({"SCRIPT", "LOAD", release}), "$40\r\n" + digest + "\r\n");
  EXPECT_EQ(execute({"SCRIPT", "EXISTS", digest}), "*1\r\n:1\r\n");
  EXPECT_EQ(execute({"EVALSHA", digest, "1", "lock", "mine"}), ":1\r\n");
}

TEST_F(Scripts, AreRejectedAndAbortTheTransactionIfUnknown) {
  EXPECT_THAT(execute({"EVAL", "return 1", "0"}), StartsWith("-ERR kv runs no Lua: "));
  EXPECT_THAT(execute({"SCRIPT", "LOAD", "return 1"}), StartsWith("-ERR kv runs no Lua: "));
  execute({"MULTI"});
  execute({"SET", "k", "v"});
  EXPECT_THAT(execute({"EVAL", "return 1", "0"}), StartsWith("-ERR kv runs no Lua: "));
  EXPECT_THAT(execute({"EXEC"}), StartsWith("-EXECABORT "));
  EXPECT_EQ(execute({"EXISTS", "k"}), ":0\r\n");
}

TEST_F(Scripts, RunInsideTransactions) {
  execute({"SET", "lock", "mine"});
  execute({"MULTI"});
  EXPECT_EQ(execute({"EVAL", release, "1", "lock", "mine"}), "+QUEUED\r\n");
  execute({"EXISTS", "lock"});
  EXPECT_EQ(execute({"EXEC"}), "*2\r\n:1\r\n:0\r\n");
}

}  // namespace
}  // namespace kv::test
