a: ENC[AES256_GCM,data:FaEwkOLGnUS8,iv:RaBly7dAMjsyNjJP+opQyBhlPM8uo9iM2TrweKPhH/A=,tag:iH5Mw1ahoa6IDf/7XYc9zQ==,type:str]
b: ENC[AES256_GCM,data:PC9RsQ==,iv:3W5RNa3r4XGCHbNG3cuyKmXzNkRl157zVcwxIfXj1sE=,tag:I6wUnc/Tos2aHPCT5iGHxA==,type:float]
c: ENC[AES256_GCM,data:sptWwQ==,iv:kL+AngKd/p+R1vpJFFSZOxpj29CoxrdAkoESWX5JpS8=,tag:OpFkiOlVCAAVDEYrYxmEEw==,type:float]
d: ENC[AES256_GCM,data:zdOR,iv:wSt/jE1EhZ639Yk5IZ5NN0PYBkg5Fyg91gx5DZZi/50=,tag:vMIluXpd2NfkEhgdRUI8Zw==,type:float]
e: ENC[AES256_GCM,data:P/28/YOI3olqvWQECB9NjN7QVbRpdiUKKsKrcf0Mlw==,iv:ZyPPQIBOFhZp31sgSvibBwu7VczmZtj+Rk59tVlInxE=,tag:R0DDmPEyPFfTBDwKbMhUpw==,type:float]
f: ENC[AES256_GCM,data:t9/o,iv:84ORPIuPWyvxHCfcGNCFXdETbCAa949kaidgINhkFNo=,tag:o+6fTbjYaG1L0Eakv3wkTw==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBjRnR6K1R5MWRVNUIrdC80
            WFJyZXI3c0wxRFVSVmlhR0JBM3ZRUjNNVGk4CnNOS2UvV3BEWXNCSFN4MmFmRWFQ
            aTYzMDdHVXhwYUVqNEhZbTRBeGtjQmcKLS0tIHhmRWNTNGJydFBWZTJOckxoMzlH
            bTZMNnliMVk5UisybkVqT24zQ1dUNFEKMANdUkKS5rXTn/Sa6sh/SXpvvgCu7k+J
            Tw7G+R/u/Aw3A4rJRJNO+736OMjklWfpN61WuVDpat9m7sTvvwCpig==
            -----END AGE ENCRYPTED FILE-----
          recipient: age175nz7hh67g32lsaf0dwxlm2al73k0qw65zx5fhasjzvp3xfnfgpse3md4q
    lastmodified: "2026-12-26T04:01:26Z"
    mac: ENC[AES256_GCM,data:nLle70NNOpJ0z61G871ZCu8tCRafNXP603BBNoJNd2Co7v4mXIHb2wngP9G1bhct82XzID8VAZUakia2VHbl0Smhdm5xkW/uDLVYhn0PI0xfuICqh1tpcY75IcO68OhkHNbA+75w6nMO2GA8TAw2Cwe7AfNVAyG7SCZlb3oFFN4=,iv:L2id7D8QxHEOodQQPgZYS2fVekfSt6YqiKQ/NKixHLg=,tag:1UQ1woC9IjfuKzs5+Cm7NQ==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1
