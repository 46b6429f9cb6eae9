understudy_schemas(TARGET soak_bank_schemas FILES bank.capnp)
understudy_test_program(soak_bank SOURCES bank_main.cpp LINK understudy::app understudy::kv_parts soak_bank_schemas)
if(NOT UNDERSTUDY_SANITIZE)  # A sanitizer has its own operator new.
  target_sources(soak_bank PRIVATE live_bytes.cpp)
endif()
understudy_test_run(soak_test LABEL net COST 450 SOAK
                    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/soak_test.py $<TARGET_FILE:soak_bank> --seconds 300)
