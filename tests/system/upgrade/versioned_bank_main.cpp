// Runs the version of the bank that the environment variable BANK_VERSION names. BANK_COUNTER adds
// a second service, and BANK_WIDE changes a stored type incompatibly. The stub frontend matches the
// configuration that process_cluster writes.
#include "tests/actors/node/versioned_bank.hpp"
#include "tests/support/record_counter.hpp"
#include "tests/support/stub_frontend.hpp"

#include <cstdlib>

int main(int argc, char** argv) {
  const char* version = std::getenv("BANK_VERSION");
  auto bank = versions::bank_app_of(version == nullptr ? 1 : std::atoi(version));
  if (std::getenv("BANK_WIDE") != nullptr)
    bank.services[0].kind<versions::WideItem>("item");
  else
    bank.services[0].kind<versions::OldItem>("item");
  if (std::getenv("BANK_COUNTER") != nullptr) bank.services.push_back(record_counter_service());
  bank.frontends.push_back(understudy::test::stub_redis_frontend());
  return understudy::main(argc, argv, std::move(bank));
}
